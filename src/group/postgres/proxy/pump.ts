import type { Socket } from 'node:net';
import type { Pass } from './gate.js';

/** How long the receiver may take to read the remaining bytes after the sender has closed. */
const LAST_BYTES_MS_MAX = 30_000;
/** Reading pauses while this many bytes of a connection are held at the gate. */
const HELD_BYTES_MAX = 256 * 1024;

const IMMEDIATELY: Pass = (run) => run(false);

/** Pipes `from` to `to`, including the close. `onData` sees each chunk before it is sent. */
export function pump(
  from: Socket,
  to: Socket,
  { onData, onEnd, pass = IMMEDIATELY }: { onData?: (chunk: Buffer) => void; onEnd?: () => void; pass?: Pass } = {},
): void {
  let held = 0;
  /** True once a chunk was dropped. No later chunk may be sent. */
  let isBroken = false;
  const resume = (): void => {
    if (held < HELD_BYTES_MAX && !to.writableNeedDrain) from.resume();
  };
  from.on('data', (chunk: Buffer) => {
    held += chunk.length;
    if (held >= HELD_BYTES_MAX) from.pause();
    pass((isLost) => {
      held -= chunk.length;
      isBroken ||= isLost;
      if (to.destroyed || isBroken) return;
      onData?.(chunk);
      if (to.destroyed) return;
      if (to.write(chunk)) resume();
      else from.pause();
    });
  });
  to.on('drain', resume);
  let isOver = false;
  const end = (): void => {
    if (isOver) return;
    isOver = true;
    pass(() => {
      if (to.destroyed) return;
      onEnd?.();
      to.setTimeout(LAST_BYTES_MS_MAX, () => to.destroy());
      to.destroySoon();
    });
  };
  from.on('error', () => undefined).on('close', end);
  if (from.destroyed) end();
  else from.resume();
}
