import { adviceOf, type BaristaError, type ErrorCode } from '../../base/errors.js';
import type { Failure } from '../../console/calls.js';

/** Replaces the catalogue's advice where that addresses a programmer. */
const ADVICE: Readonly<Partial<Record<ErrorCode, string>>> = {
  ERR_OPTION: 'Nothing was done. Correct the input.',
  ERR_SQL_BUSY: 'Retry shortly. The tab Locks shows who holds the write lock.',
  ERR_PROCEDURE: 'Start the replica with the procedure: see barista server --procedures.',
  ERR_SNAPSHOT: 'Try again.',
  ERR_COPIED: 'Start it with --new-incarnation, which keeps its data.',
};

/** A call, a property or an option of the library. */
const LIBRARY = /\w\(\)|\b(?:client|replica|device|session|group)\.[a-z]|\b[a-z]+Ms\b|\{ \w+:/;
/** The name of the library call with which some messages begin. */
const CALL_NAME = /^(?:pieces|query|databases|get|list|put|delete|increment|restore|dismiss|conflicts): /;

/** Converts an error to what the page shows. Its reader has the page and the command line, but not the library. */
export function failureOf({ code, message, advice, reason }: BaristaError): Failure {
  const own = reason === 'not-bootstrapped' ? advice.replace('client.initGroup(), or ', '') : advice;
  return {
    code,
    message: message.replace(CALL_NAME, ''),
    advice: own === adviceOf(code) || LIBRARY.test(own) ? generalAdvice(code) : own,
  };
}

export function generalAdvice(code: ErrorCode): string {
  const sentences = adviceOf(code).split(/(?<=\.) /);
  return ADVICE[code] ?? sentences.filter((sentence) => !LIBRARY.test(sentence)).join(' ');
}
