import { isMap, isScalar, isSeq, LineCounter, type ParsedNode, parseDocument } from 'yaml';
import { BaristaError } from '../../base/errors.js';
import { fileError } from '../../base/file-error.js';
import { readLimited } from '../../net/tls/limited-file.js';
import { inputPath } from '../file-argument.js';

/** A setting of a configuration file. */
export interface FileSetting {
  readonly name: string;
  /** The value, or the values of a list. */
  readonly texts: readonly string[];
  /** The setting's location, as `FILE, line N`. */
  readonly where: string;
}

const CONFIG_BYTES_MAX = 256 * 1024;

const EXAMPLE = 'Expected a setting such as port: 7070.';

/** Reads a configuration file. Values stay strings, so that option parsers treat them as on the command line. */
export function readConfigFile(path: string): readonly FileSetting[] {
  let text: string;
  try {
    text = readLimited(inputPath(path), CONFIG_BYTES_MAX).toString();
  } catch (thrown) {
    throw fileError('ERR_OPTION', thrown, 'read the configuration file', path);
  }
  // YAML allows a lone CR as a line break, but the parser does not.
  text = text.replace(/\r(?!\n)/g, '\n');
  const lines = new LineCounter();
  const locationOf = (offset: number): string => `${path}, line ${lines.linePos(offset).line}`;
  // The parser's own check for repeated keys takes quadratic time.
  const { contents, errors } = parseDocument(text, {
    schema: 'failsafe',
    lineCounter: lines,
    prettyErrors: false,
    uniqueKeys: false,
  });
  const [error] = errors;
  if (error !== undefined) throw wrong(locationOf(error.pos[0]), error.message, error);
  if (contents === null) return [];
  if (!isMap(contents)) throw wrong(locationOf(contents.range[0]), 'expected a setting');
  for (const map of [contents, ...contents.items.map(({ value }) => value)]) {
    const names = new Set<string | null>();
    for (const { key } of isMap(map) ? map.items : []) {
      if (names.has(textOf(key))) throw wrong(locationOf(key.range[0]), 'Map keys must be unique');
      names.add(textOf(key));
    }
  }
  return contents.items.map(({ key, value }) => {
    const where = locationOf(key.range[0]);
    const name = textOf(key);
    const texts = value === null ? null : textsOf(value);
    if (name === null || texts === null)
      throw wrong(where, `${name ?? 'a setting'} must have a value or a list of values`);
    return { name, texts, where };
  });
}

function wrong(where: string, what: string, cause?: unknown): BaristaError {
  return new BaristaError('ERR_OPTION', `${where}: ${what}`, { cause, advice: EXAMPLE });
}

function textOf(node: unknown): string | null {
  return isScalar(node) && typeof node.value === 'string' && node.value !== '' ? node.value : null;
}

/** Returns the members of a list, or `KEY=VALUE` for each pair of a mapping; null for deeper structures. */
function textsOf(node: ParsedNode): readonly string[] | null {
  const texts = isSeq(node)
    ? node.items.map(textOf)
    : isMap(node)
      ? node.items.map(({ key, value }) => {
          const [name, text] = [textOf(key), textOf(value)];
          return name === null || text === null ? null : `${name}=${text}`;
        })
      : [textOf(node)];
  return texts.every((text) => text !== null) ? texts : null;
}
