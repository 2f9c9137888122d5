import { spawn } from 'node:child_process';
import type { Writable } from 'node:stream';

/**
 * Each line of input has the seconds until the job is killed, and its processes. The end of the input without `release`
 * means that the holder has died. The script gets the job's ID, to find processes that have started since the last line.
 * It is a shell script so that it also survives `killall -9 node`.
 */
const SCRIPT = `id=$1
refresh() {
  found=$(grep -ls "$id" /proc/[0-9]*/environ | cut -d/ -f3)
  targets=$(for one in $targets $found; do kill -s 0 -- "$one" && echo "$one"; done | sort -u)
  [ -n "$targets" ]
}
cancel() { [ -z "$timer" ] || { kill -s USR1 "$timer"; wait "$timer"; }; }
trap '' HUP INT TERM
trap 'kill -s KILL -- $targets; for _ in 1 2 3; do refresh && kill -s KILL -- $targets; done; exit' ALRM
while read -r seconds listed; do
  cancel
  [ "$seconds" = release ] && exit
  targets=$listed
  (trap 'kill -s KILL $!; wait; exit' USR1; sleep "$seconds" & wait $! && kill -s ALRM $$) &
  timer=$!
done
refresh && kill -s TERM -- $targets
while refresh; do sleep 0.2; done
cancel`;

/** A process that ends a job if the holder of its lock cannot, because it was killed or is suspended. */
export class JobWatchdog {
  readonly #input: Writable;

  constructor(id: string) {
    const child = spawn('/bin/sh', ['-c', SCRIPT, 'sh', id], {
      stdio: ['pipe', 'ignore', 'ignore'],
      cwd: '/',
      env: { PATH: `/usr/bin:/bin:${process.env['PATH'] ?? ''}` },
      // A signal to the holder's process group must not reach it.
      detached: true,
    });
    // Windows has no such shell.
    child.on('error', () => undefined).unref();
    this.#input = child.stdin.on('error', () => undefined);
  }

  /** Has these processes and groups killed after `ms`, unless it is called again before. */
  arm(ms: number, targets: readonly number[]): void {
    this.#input.write(`${(Math.max(ms, 0) / 1_000).toFixed(3)} ${targets.join(' ')}\n`);
  }

  release(): void {
    this.#input.end('release\n');
  }
}
