import { once } from 'node:events';
import { createConnection, createServer } from 'node:net';
import { bytesOf, textOf } from '../../../src/base/byte-codec.js';
import { promised } from '../../../src/base/outcome.js';
import { Client } from '../../../src/client/client.js';
import { connect } from '../../../src/client/library.js';
import { Session } from '../../../src/kv/core/sessions/session.js';
import { ReplicaConnection } from '../../../src/rpc/client.js';

/*
 * The ways in which a program has a session, each with the calls of a scenario's actor. A way is opened at a replica,
 * `actor(guarantees)` adds a session, and `move(replica)` takes all its sessions elsewhere.
 */

const REPORT = { onMissing: 'report', timeoutMs: 60_000 };
const endpointOf = ({ address }) => `127.0.0.1:${address.port}`;
const outcomeOf = ({ kind, value }) => ({ outcome: kind, value });

/** `session` returns the session for the next call. */
function libraryActor(session) {
  return {
    put: (key, value) => session().put(key, value).then(outcomeOf),
    delete: (key) => session().delete(key).then(outcomeOf),
    increment: (key) => session().increment(key).then(outcomeOf),
    get: (key) => session().get(key).then(outcomeOf),
    async getMany(keys) {
      const { kind, values } = await session().getMany(keys);
      return keys.map((key) => ({ outcome: kind, value: values?.get(key)?.value }));
    },
    async scan(prefix) {
      const scan = await session().scan({ prefix });
      if (scan.kind === 'missing') return { outcome: 'missing' };
      return { outcome: 'found', value: (await scan.toArray())[0]?.value };
    },
  };
}

async function masterClient(replica) {
  const clients = [];
  const attach = (client, { address }) => client.attach('only', new ReplicaConnection({ address }));
  const decoded = ({ kind, value }) => ({ outcome: kind, value: value && textOf(value) });
  return {
    actor(guarantees) {
      const client = new Client(
        new Session(`c${clients.length}-${replica.address.port}`, guarantees),
        REPORT.timeoutMs,
      );
      clients.push(client);
      attach(client, replica);
      return {
        put: (key, value) => client.put(key, bytesOf(value)).then(decoded),
        delete: (key) => client.delete(key).then(decoded),
        increment: (key) => client.increment(key, 1).then(decoded),
        get: (key) => client.get(key).then(decoded),
        async getMany(keys) {
          const { kind, values } = await promised((done) => client.readMany(keys, done));
          return keys.map((_, i) => decoded({ kind, ...values?.[i] }));
        },
      };
    },
    move: (to) => clients.map((client) => attach(client, to)),
    close: () => clients.map((client) => client.close()),
  };
}

/** An embedded session belongs to its replica, so it moves as a token. */
async function embedded(first) {
  let sessions = [];
  return {
    actor(guarantees) {
      const at = sessions.push(first.session({ guarantees, ...REPORT })) - 1;
      return libraryActor(() => sessions[at]);
    },
    move(to) {
      sessions = sessions.map((session) => to.session({ token: session.token(), ...REPORT }));
    },
    close() {},
  };
}

/** The sessions stay open, and a load balancer switches their connection to another replica. */
async function connected(first) {
  let { port } = first.address;
  const sockets = [];
  const balancer = createServer((socket) => {
    const upstream = createConnection(port, '127.0.0.1');
    for (const end of [socket, upstream]) sockets.push(end.setNoDelay().on('error', () => undefined));
    socket.pipe(upstream).pipe(socket);
  }).listen(0, '127.0.0.1');
  await once(balancer, 'listening');
  const client = await connect({ endpoints: [endpointOf({ address: balancer.address() })] });
  const disconnect = () => sockets.splice(0).map((socket) => socket.destroy());
  return {
    actor(guarantees) {
      const session = client.session({ guarantees, ...REPORT });
      return libraryActor(() => session);
    },
    async move(to) {
      ({ port } = to.address);
      disconnect();
      // A write on the broken connection would have an unknown outcome.
      await client.session(REPORT).get('any');
    },
    async close() {
      await client.close();
      disconnect();
      balancer.close();
    },
  };
}

/** As in a web application, each call has a new session, and only the token lasts. */
async function token(first) {
  let client = await connect({ endpoints: [endpointOf(first)] });
  return {
    actor(guarantees) {
      let session = client.session({ guarantees });
      return libraryActor(() => {
        session = client.session({ token: session.token(), ...REPORT });
        return session;
      });
    },
    async move(to) {
      await client.close();
      client = await connect({ endpoints: [endpointOf(to)] });
    },
    close: () => client.close(),
  };
}

export const WAYS = [
  { way: "the master's client", open: masterClient, hasScans: false },
  { way: 'an embedded session', open: embedded, hasScans: true },
  { way: 'a session of connect()', open: connected, hasScans: true },
  { way: 'a token', open: token, hasScans: true },
];
