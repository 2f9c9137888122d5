/** Exported by `barista/device` on every platform. */
export { BaristaError, type ErrorCode } from '../base/errors.js';
export { utf8 } from '../client/session/arguments.js';
export type { BatchPart, Operation } from '../client/session/calls.js';
export type { CollectionParts, CounterParts, FieldsOf, SetParts } from '../client/session/collection.js';
export { type JsonOptions, type JsonValue, json } from '../client/session/json-codec.js';
export type { AnyProcedure, MergeProcedure } from '../client/session/procedures.js';
export type { ValueCodec } from '../client/session/value-codec.js';
export type * from './api.js';
export type { DeviceStorage, Records, StorageCommit, StoredRecords } from './core/storage.js';
export { checkDeviceStorage } from './storage-conformance.js';
