import type { Socket } from 'node:net';
import type { Pass } from './gate.js';

/** How long the other side may take to read what is left when a connection ends. */
const LAST_BYTES_MS_MAX = 30_000;
/** The most bytes of one connection that wait at a gate before no more are read. */
const HELD_BYTES_MAX = 256 * 1024;

const AT_ONCE: Pass = (run) => run(false);

/** Brings all that `from` says to `to`. `onData` hears each chunk before it is sent. When `from` ends, `to` does too. */
export function pump(
  from: Socket,
  to: Socket,
  { onData, onEnd, pass = AT_ONCE }: { onData?: (chunk: Buffer) => void; onEnd?: () => void; pass?: Pass } = {},
): void {
  let held = 0;
  /** True once something was lost: then nothing behind it may follow. */
  let isBroken = false;
  const goOn = (): void => {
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
      if (to.write(chunk)) goOn();
      else from.pause();
    });
  });
  to.on('drain', goOn);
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
