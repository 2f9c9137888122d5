import { expect, test } from 'vitest';
import { LagMeter } from '../../src/cli/console/lag.js';
import { VersionVector } from '../../src/kv/core/model/version-vector.js';

const upTo = (time) => new VersionVector([['a#1', time]]);
const logical = () => null;

test('a write after an idle hour is lag only from when it is known', () => {
  const meter = new LagMeter();
  meter.record(upTo(1), 0, (time) => time);
  meter.record(upTo(3_600_000), 3_600_010, (time) => time);
  expect(meter.lagMs(upTo(1), 3_600_005)).toBe(0);
  expect(meter.lagMs(upTo(1), 3_601_010)).toBe(1_000);
  expect(meter.lagMs(upTo(3_600_000), 3_601_010)).toBe(0);
});

test('a write from before the first poll is as old as its stamp', () => {
  const meter = new LagMeter();
  meter.record(upTo(1_000), 50_000, (time) => time);
  expect(meter.lagMs(upTo(5), 51_000)).toBe(50_000);
});

test('the oldest missing write counts, however many follow it', () => {
  const meter = new LagMeter();
  for (let time = 1; time <= 10_000; time++) meter.record(upTo(time), time, logical);
  expect(meter.lagMs(upTo(0), 10_001)).toBe(10_000);
  expect(meter.lagMs(upTo(9_990), 10_001)).toBe(10);
});

test('a write that no replica has any longer is not lag', () => {
  const meter = new LagMeter();
  meter.record(upTo(9), 0, logical);
  meter.keepWithin(upTo(4));
  expect(meter.lagMs(upTo(4), 1_000)).toBe(0);
});
