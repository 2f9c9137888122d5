/**
 * Exits this process when its parent exits. The parent holds the other end of standard input, and
 * the kernel closes it even after a crash or SIGKILL. `onEnd`, which must be synchronous, runs before the exit. A
 * replica started with standard input closed exits immediately.
 *
 * Ctrl-C and a closed terminal signal the whole process group. The parent handles them, so this process ignores them.
 */
export function exitWithParent(onEnd: () => void): void {
  let ending = false;
  const end = (): void => {
    if (ending) return;
    ending = true;
    try {
      onEnd();
    } finally {
      process.exit(0);
    }
  };
  process.on('SIGINT', ignore);
  process.on('SIGHUP', ignore);
  try {
    // Node throws here for a kind of descriptor that it cannot read.
    process.stdin.on('end', end).on('error', end).on('close', end).resume();
  } catch {
    end();
  }
}

function ignore(): void {}
