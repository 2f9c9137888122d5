import { kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';
import { runStorageConformance } from './conformance.js';

runStorageConformance('MemoryStorage', () => new MemoryStorage(kvOperationCodec));
