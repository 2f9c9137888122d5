import * as fc from 'fast-check';

/* Random cases are the same in each run, so that only a change can make a test fail. BARISTA_FIRST_SEED gives others. */
fc.configureGlobal({
  ...fc.readConfigureGlobal(),
  seed: Number(process.env['BARISTA_FIRST_SEED'] ?? 1),
  // Otherwise an array has at most 10 elements, whatever its `maxLength`.
  defaultSizeToMaxWhenMaxSpecified: true,
});
