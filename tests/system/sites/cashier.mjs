// A program beside a replica: `node cashier.mjs PORT CERTIFICATE`. It answers each line of JSON with one.
import { createInterface } from 'node:readline';

const { connect } = await import(new URL('../../../dist/src/bin/client.js', import.meta.url).href);
const [port, cert] = process.argv.slice(2);
const client = await connect({ endpoints: [`127.0.0.1:${port}`], tls: { cert }, timeoutMs: 60_000 });
const session = client.session();

const commands = {
  async sell(seller, number) {
    await session.put(`${seller}/order/${number}`, 'espresso');
    await session.increment(`${seller}/sales`, 1);
    return true;
  },
  get: async (key) => (await session.get(key)).value ?? null,
  async orders(seller) {
    let count = 0;
    for await (const _ of session.collection(`${seller}/order/`).scan()) count += 1;
    return count;
  },
};

for await (const line of createInterface(process.stdin)) {
  const [name, ...words] = JSON.parse(line);
  console.log(JSON.stringify(await commands[name](...words)));
}
await client.close();
