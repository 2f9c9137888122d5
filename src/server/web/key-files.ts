import { fileError } from '../../base/file-error.js';
import { readLimited } from '../../net/tls/limited-file.js';
import { KEY_FILE_BYTES_MAX } from './limits.js';

/** Returns a PEM string as it is, or else the text of the file at that path. Throws ERR_OPTION. */
export function readKeyText(source: string, what: string): string {
  if (source.includes('-----BEGIN ')) return source;
  try {
    return readLimited(source, KEY_FILE_BYTES_MAX).toString();
  } catch (thrown) {
    throw fileError('ERR_OPTION', thrown, `read ${what}`, source);
  }
}
