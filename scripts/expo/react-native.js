// Stands for the index of React Native, which would also load its renderer.
export { default as AppState } from './node_modules/react-native/Libraries/AppState/AppState';
export * as TurboModuleRegistry from './node_modules/react-native/Libraries/TurboModule/TurboModuleRegistry';
export const NativeModules = globalThis.nativeModuleProxy;
export const Platform = { OS: 'android' };
