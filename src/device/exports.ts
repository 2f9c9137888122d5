/// <reference lib="esnext.disposable" preserve="true" />

/** Exported by `barista/device` on every platform. */
export type { Attachment, ContentOptions, TransferOptions } from '../attachments/attachment.js';
export type { AttachmentSource } from '../attachments/hashing.js';
export type { AttachmentReference } from '../attachments/reference.js';
export { BaristaError, type ErrorCode } from '../base/errors.js';
export type * from '../client/query/api.js';
export type { BatchPart, Operation } from '../client/session/calls.js';
export { utf8 } from '../client/session/codecs.js';
export type {
  ChangeOf,
  CollectionParts,
  CounterParts,
  FieldName,
  FieldsOf,
  PatchOf,
  SaveOptions,
  SavePart,
  SetParts,
} from '../client/session/collection.js';
export { type JsonOptions, type JsonValue, json } from '../client/session/json-codec.js';
export type { AnyProcedure, MergeProcedure } from '../client/session/procedures.js';
export type { Schema, SchemaIssue, SchemaResult, SchemaWithInput } from '../client/session/schema.js';
export type * from '../client/session/store.js';
export type { ValueCodec } from '../client/session/value-codec.js';
export type * from './api.js';
export { withAttachments } from './attachments/transfers.js';
export type {
  BlobStorage,
  DeviceStorage,
  Records,
  StorageCommit,
  StorageOwner,
  StoredRecords,
} from './core/storage.js';
export { checkDeviceStorage } from './storage-conformance.js';
