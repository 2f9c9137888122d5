import { compactJson, parseLimited } from '../base/json-scanner.js';
import { isFormula } from './entry-text.js';

/*
 * The fields of a record as cells of a spreadsheet. A cell has no type, so its form decides: a number, true, false,
 * null, a JSON object or array, or else text. An empty cell is a missing field. Text that has one of these forms, or
 * looks like a formula, is marked with a leading apostrophe.
 */

/** A whole number of more than 15 digits is an ID, which a double would round. */
const NUMBER = /^-?(?:(?:0|[1-9]\d{0,14})|(?:0|[1-9]\d*)[.,]\d+|\d(?:[.,]\d+)?e[+-]\d+)$/i;
/** A number such as 1,234, whose mark may separate either thousands or decimals. */
const AMBIGUOUS = /^-?[1-9]\d{0,2}([.,])\d{3}$/;
/** A number with separators of thousands that cannot be a decimal mark, such as 1.250,25, or 1 250 with a no-break space. */
const GROUPED = /^-?[1-9]\d{0,2}(?:(?:,\d{3})+\.\d+|(?:\.\d{3})+,\d+|(?:[\u00a0\u202f']\d{3}){1,4}(?:[.,]\d+)?)$/;
/** Digits that are not a quantity, such as a postcode or a telephone number. */
const CODE = /^(?:[0+]\d+|\d{16,})$/;
const WORD = /^(?:true|false|TRUE|FALSE|null)$/;
const LEADING_MARKS = /^'+/;

/** Returns the cell for the JSON text of a field. */
export function cellOf(json: string, separator: string): string {
  if (!json.startsWith('"'))
    return /^[-\d]/.test(json) ? json.replace('.', decimalMarkOf(separator)) : compactJson(json);
  return textCellOf(JSON.parse(json) as string);
}

export function textCellOf(text: string): string {
  return needsMark(text) ? `'${text}` : text;
}

/** Returns the JSON text for a cell that is not empty. */
export function jsonOfCell(cell: string, separator: string): string {
  if (WORD.test(cell)) return cell.toLowerCase();
  if (isStructure(cell)) return compactJson(cell);
  if (GROUPED.test(cell)) return cell.replace(/[\u00a0\u202f']|[.,](?=.*[.,])/g, '').replace(',', '.');
  const mark = AMBIGUOUS.exec(cell)?.[1];
  if (NUMBER.test(cell) && (mark === undefined || mark === decimalMarkOf(separator))) return cell.replace(',', '.');
  return JSON.stringify(textOfCell(cell));
}

export function textOfCell(cell: string): string {
  return cell.startsWith("'") && needsMark(cell) ? cell.slice(1) : cell;
}

/** True if the cell shows that the digits in its column are codes, and so text. */
export function isCode(cell: string): boolean {
  return CODE.test(cell);
}

/** Spreadsheets separate columns with semicolons where the comma is the decimal mark. */
function decimalMarkOf(separator: string): string {
  return separator === ';' ? ',' : '.';
}

function needsMark(text: string): boolean {
  const bare = text.replace(LEADING_MARKS, '');
  return (
    bare === '' || isFormula(bare) || [NUMBER, GROUPED, CODE, WORD].some((form) => form.test(bare)) || isStructure(bare)
  );
}

function isStructure(cell: string): boolean {
  if (!cell.startsWith('{') && !cell.startsWith('[')) return false;
  try {
    parseLimited(cell);
    return true;
  } catch {
    return false;
  }
}
