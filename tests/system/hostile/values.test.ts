import { expect, test } from 'vitest';
import { METHOD_NAMES, REQUESTS, shapeOf } from './values.js';

/* The catalogue cannot be built while a field has no sample, and only the long run builds it. */

test('every field of every request has a sample in values.ts', () => {
  const missing = METHOD_NAMES.flatMap((method) =>
    shapeOf(method)
      .fields.filter(({ id }) => REQUESTS[method]?.[id] === undefined)
      .map(({ id, name }) => `${method}: field ${id}, ${name}`),
  );
  expect(missing).toEqual([]);
});
