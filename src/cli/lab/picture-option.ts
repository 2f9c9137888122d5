import type { LineRange } from '../../../master/picture/recording.js';
import { BaristaError } from '../../base/errors.js';
import { quoted } from '../../base/printable.js';
import { isStream } from '../../client/files/paths.js';
import { outputPath } from '../file-argument.js';
import type { MasterRequest } from './master-request.js';

/** Converts `--picture` and `--picture-lines`. Throws ERR_OPTION if they are invalid. */
export function pictureOption(word: string | undefined, lines: string | undefined): Pick<MasterRequest, 'picture'> {
  if (word === undefined) {
    if (lines === undefined) return {};
    throw new BaristaError('ERR_OPTION', '--picture-lines requires --picture', { advice: 'Add --picture run.html.' });
  }
  const path = outputPath(word);
  const extension = /\.(svg|html?)$/i.exec(path)?.[1]?.toLowerCase() ?? (isStream(path) ? 'svg' : undefined);
  if (extension === undefined) {
    const advice = 'Use a name that ends in .svg or .html.';
    throw new BaristaError('ERR_OPTION', `unknown picture format: ${quoted(path)}`, { advice });
  }
  const format = extension === 'svg' ? 'svg' : 'html';
  return { picture: { path, format, range: lines === undefined ? null : lineRange(lines) } };
}

function lineRange(text: string): LineRange {
  const [, first = '', last = first] = /^(\d{1,15})(?:-(\d{0,15}))?$/.exec(text) ?? [];
  const range = { from: Number(first), to: last === '' ? Number.POSITIVE_INFINITY : Number(last) };
  if (range.from >= 1 && range.from <= range.to) return range;
  const advice = 'Expected FROM-TO, such as 200-260, or FROM- for the rest of the script. The first line is 1.';
  throw new BaristaError('ERR_OPTION', `invalid range of lines ${quoted(text)}`, { advice });
}
