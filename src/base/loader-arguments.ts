/** The two files of Yarn's Plug'n'Play, as the value of an option. */
const YARN_FILE = /\.pnp\.(?:c?js|loader\.mjs)$/;

/**
 * Selects from `process.execArgv` the options that a child process needs to find Barista's dependencies. `yarn node` passes
 * them in NODE_OPTIONS, which is inherited, but a container often runs `node -r ./.pnp.cjs --loader ./.pnp.loader.mjs`.
 * The other options are for this process alone, such as `--inspect` and `--eval`.
 */
export function loaderArguments(execArgv: readonly string[]): readonly string[] {
  return execArgv.flatMap((word, at) => {
    if (!YARN_FILE.test(word)) return [];
    return word.startsWith('--') ? [word] : execArgv.slice(at - 1, at + 1);
  });
}
