// Bundles story.js with Metro, for the Hermes of scripts/expo/vm.mjs. Metro also loads this file as its transformer.
const { createRequire } = require('node:module');
const { join } = require('node:path');

const fromExpo = createRequire(require.resolve('expo/package.json'));

/** Expo's preset in its most conservative profile, because that Hermes has no classes. */
exports.transform = ({ filename, src, plugins }) => {
  const presets = [[fromExpo.resolve('babel-preset-expo'), { unstable_transformProfile: 'default' }]];
  const caller = { name: 'metro', bundler: 'metro', platform: 'android' };
  const options = { ast: true, code: false, babelrc: false, configFile: false, sourceType: 'unambiguous' };
  return { ast: require('@babel/core').transformSync(src, { filename, plugins, presets, caller, ...options }).ast };
};

const REPLACED = {
  'react-native': 'react-native.js',
  'expo-sqlite': 'node_modules/expo-sqlite/src/SQLiteDatabase.ts',
  './ExpoSQLite': 'native-sqlite.js',
};

async function bundle() {
  const { getDefaultConfig, mergeConfig } = require('metro-config');
  const resolveRequest = (context, name, platform) =>
    name in REPLACED
      ? { type: 'sourceFile', filePath: join(__dirname, REPLACED[name]) }
      : context.resolveRequest(context, name, platform);
  const config = mergeConfig(await getDefaultConfig(__dirname), {
    maxWorkers: 1,
    cacheStores: ({ FileStore }) => [new FileStore({ root: join(__dirname, '.metro') })],
    watchFolders: [__dirname],
    reporter: { update: () => undefined },
    resolver: { useWatchman: false, unstable_conditionNames: ['react-native'], resolveRequest },
    transformer: { hermesParser: true, babelTransformerPath: __filename },
  });
  const options = { entry: 'story.js', out: 'story.bundle.js', platform: 'android', dev: false, minify: false };
  await require('metro').runBuild(config, options);
}

if (require.main === module) void bundle();
