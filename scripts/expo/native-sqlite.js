// Stands for the native module of expo-sqlite, under that library's own JavaScript. The host runs the statements.
import { call } from './bridge.js';

class NativeDatabase {
  constructor(path) {
    this.path = path;
  }
  async initAsync() {}
  execAsync(source) {
    return call('exec', this.path, source);
  }
  async prepareAsync(statement, source) {
    statement.source = source;
  }
  closeAsync() {
    return call('close', this.path);
  }
}

class NativeStatement {
  async runAsync({ path }, primitives, blobs) {
    const { rows, ...counts } = await call('run', path, this.source, Object.values({ ...primitives, ...blobs }));
    this.rows = rows;
    return { ...counts, firstRowValues: Object.values(rows[0] ?? {}) };
  }
  async getAllAsync() {
    return this.rows.slice(1).map(Object.values);
  }
  async getColumnNamesAsync() {
    return Object.keys(this.rows[0] ?? {});
  }
  async finalizeAsync() {}
}

export default {
  NativeDatabase,
  NativeStatement,
  defaultDatabaseDirectory: globalThis.DIRECTORY,
  ensureDatabasePathExistsAsync: async () => undefined,
};
