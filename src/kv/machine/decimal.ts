/** An arbitrary-precision JSON number: 0, or 0.DIGITS times ten to the power of `magnitude`. */
interface Decimal {
  /** -1, 0 or 1. */
  readonly sign: number;
  readonly magnitude: bigint;
  /** The digits without zeros at either end. */
  readonly digits: string;
}

/** A JSON number. Its exponent has at most 1,000 digits, because arithmetic with longer ones would take long. */
const NUMBER = /^[ \t\n\r]*(-?)(0|[1-9]\d*)(?:\.(\d+))?(?:[eE]([+-]?\d{1,1000}))?[ \t\n\r]*$/;

/** Integers of at most 15 digits, which floating-point numbers hold exactly. */
const SHORT = /^-?(?:0|[1-9]\d{0,14})$/;

export function isNumberText(text: string): boolean {
  return SHORT.test(text) || NUMBER.test(text);
}

/**
 * Compares two numbers exactly, whatever their length: negative if `a` is less than `b`, 0 if they are equal. Undefined
 * if one of them is not a JSON number.
 */
export function compareNumberTexts(a: string, b: string): number | undefined {
  if (SHORT.test(a) && SHORT.test(b)) return Number(a) - Number(b);
  if (!NUMBER.test(a) || !NUMBER.test(b)) return undefined;
  const one = decimalOf(a);
  const other = decimalOf(b);
  if (one.sign !== other.sign) return one.sign - other.sign;
  if (one.magnitude !== other.magnitude) return one.magnitude < other.magnitude ? -one.sign : one.sign;
  if (one.digits === other.digits) return 0;
  return one.digits < other.digits ? -one.sign : one.sign;
}

function decimalOf(text: string): Decimal {
  const [, minus, whole = '', fraction = '', exponent = '0'] = NUMBER.exec(text) ?? [];
  const digits = whole + fraction;
  let from = 0;
  while (digits.charAt(from) === '0') from++;
  if (from === digits.length) return { sign: 0, magnitude: 0n, digits: '' };
  let to = digits.length;
  while (digits.charAt(to - 1) === '0') to--;
  const magnitude = BigInt(exponent.replace('+', '')) + BigInt(whole.length - from);
  return { sign: minus === '-' ? -1 : 1, magnitude, digits: digits.slice(from, to) };
}
