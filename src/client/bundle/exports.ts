/** Exported by both `barista` and `barista/client`. */
export {
  type BundleOptions,
  type BundleSummary,
  type Bundles,
  type ExportOptions,
  type ImportOptions,
  inspectBundle,
  type SignedBy,
} from './library.js';
