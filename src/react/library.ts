/** `import { useQuery } from 'barista/react'`: hooks for devices and embedded replicas. It has no effects on import. */
export type { Live } from '../client/query/api.js';
export { useAttachmentUrl } from './attachment-url.js';
export { type Opened, useDevice, useProblems, useStatus } from './device.js';
export { type Field, type FieldOptions, type NumberFieldOptions, useField, type Writable } from './field.js';
export { useCount, useKey, useQuery, useScan } from './live.js';
