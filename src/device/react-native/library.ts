/** `import { sqliteStorage } from 'barista/react-native'`: the storage of a device in React Native and Expo. */
import { AppState } from 'react-native';
import type { DeviceStorage } from '../core/storage.js';
import type { SqliteDatabase } from './connection.js';
import { checkGlobals } from './globals.js';
import { SqliteStorage } from './sqlite-storage.js';

export type { SqliteDatabase };

/**
 * Returns the option `storage` of `openDevice`, for a database of expo-sqlite that holds nothing else. The device then
 * also reconnects whenever the application returns to the foreground. The application closes the database, after the
 * device. Throws ERR_OPTION if a global is missing, and names the package that supplies it.
 */
export function sqliteStorage(database: SqliteDatabase): DeviceStorage {
  checkGlobals();
  return new SqliteStorage(database, (returned) => {
    const subscription = AppState.addEventListener('change', (state) => state === 'active' && returned());
    return () => subscription.remove();
  });
}
