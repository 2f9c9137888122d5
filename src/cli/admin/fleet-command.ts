import type { Command } from 'commander';
import { addCommand, handle, type Run } from '../kv/client-command.js';

const HELP = `
Ask any unrestricted replica. It also knows the members that are behind NAT,
several links away or switched off. A member needs attention if it has a notice.
A member that has yet to publish its facts shows the release "unknown".

With --json, it prints one line for each member. Times are Unix milliseconds,
and an unknown value is null:
  {"id": string,
   "state": "connected"|"throttled"|"paused"|"absent"|"revoked"|"unknown",
   "release": string, "heardAt": number, "behindMs": number,
   "certificatesEnd": number, "notices": [{"code": string, "text": string}]}

Exit status:
  0    no member needs attention
  1    a member needs attention, or the replica is unreachable
  2    invalid option, or the replica is restricted
  141  broken pipe

Examples:
  barista fleet --at 127.0.0.1:7070`;

export function addFleetCommand(program: Command, run: Run): void {
  const fleet = addCommand(program, 'fleet', 'first')
    .summary('list all members, and those that need attention')
    .description('Prints the release, last contact, lag, certificate and notices of each member of the cluster.')
    .option('--json', 'print one line of JSON for each member')
    .addHelpText('after', HELP);
  handle(fleet, run, async () => (await import('./fleet-run.js')).handleFleet);
}
