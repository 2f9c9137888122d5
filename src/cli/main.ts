#!/usr/bin/env node

/* Runs the command line from the compiled modules instead of the bundle, for the planted-bug runner and the benchmarks. */

import './entry.js';
