import { expect, test } from 'vitest';
import { isStorableJson } from '../../src/hub/engines/json.js';
import { JSON_DEPTH_MAX } from '../../src/hub/limits.js';

const nested = (depth) => '['.repeat(depth) + ']'.repeat(depth);

test.each(['0', '-0.50', '""', '{"a":[1,true,false,null,{}],"b\\n":"\\"\\\\"}', nested(JSON_DEPTH_MAX)])(
  '%s is stored as JSON',
  (text) => expect(isStorableJson(text)).toBe(true),
);

test.each(['', '-', '01', '1.', '[1,]', '{"a"}', '{1:1}', '[}', '"\\', '"\\u0000"', 'nul', nested(JSON_DEPTH_MAX + 1)])(
  '%s is not stored as JSON',
  (text) => expect(isStorableJson(text)).toBe(false),
);
