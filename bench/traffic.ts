import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { minded } from './scratch.js';

/* Runs traffic-run.ts in a network namespace, where the kernel can count its packets. Needs `ip` and `nft`, but no root. */

const user = process.getuid?.() === 0 ? [] : ['--user', '--map-current-user', '--keep-caps'];
// Loopback would otherwise carry packets of 64 kB.
const SET_UP = 'ip link set lo up mtu 1500 gso_max_size 1500 && exec "$@"';
const program = fileURLToPath(new URL('traffic-run.js', import.meta.url));
const words = [...user, '--net', 'sh', '-c', SET_UP, 'sh', process.execPath, program];
const [code] = await once(minded(spawn('unshare', words, { stdio: 'inherit' })), 'exit');
if (code !== 0) throw new Error('the benchmark of traffic has failed');
