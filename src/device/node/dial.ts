import { WebSocket } from 'ws';
import { BaristaError } from '../../base/errors.js';
import { MESSAGE_BYTES_MAX } from '../protocol/limits.js';
import type { Dial } from '../protocol/messages.js';

export const dial: Dial = (server, events) => {
  const socket = new WebSocket(`${server.replace(/^http/, 'ws')}/device`, { maxPayload: MESSAGE_BYTES_MAX });
  const queued: string[] = [];
  let reason = 'the connection was closed';
  socket.on('open', () => {
    for (const text of queued.splice(0)) socket.send(text);
  });
  socket.on('message', (data) => events.message(data.toString()));
  socket.on('error', ({ message }) => {
    reason = message;
  });
  socket.on('close', () => events.closed(new BaristaError('ERR_CONN', `${server}: ${reason}`)));
  return {
    send: (text) => (socket.readyState === WebSocket.CONNECTING ? void queued.push(text) : socket.send(text)),
    close: () => socket.removeAllListeners('close').removeAllListeners('message').terminate(),
  };
};
