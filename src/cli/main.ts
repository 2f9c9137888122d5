#!/usr/bin/env node
import { existsSync } from 'node:fs';

/*
 * Release 0.1.0 had this file as its `bin`, and programs still run it by path. In a checkout it runs the compiled modules,
 * as the planted-bug runner requires. The package omits those modules, so there it runs the bundle.
 */

const compiled = new URL('./entry.js', import.meta.url);
await import((existsSync(compiled) ? compiled : new URL('../bin/main.cjs', import.meta.url)).href);
