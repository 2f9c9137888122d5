#!/usr/bin/env node
import { basename, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { parseArgs } from 'node:util';
import { json, openReplica } from 'barista';

/*
 * A till, or the depot in the back office. All sell from a shared stock, online or offline, and their counts converge.
 *
 *   node till.js DIR --listen 7070 [--peer 127.0.0.1:7071]
 *
 * DIR is the data directory, and its name is the replica ID. Enter one command per line:
 *
 *   restock ITEM COUNT       adds to the stock
 *   sell ITEM COUNT          records an order, and prints its receipt
 *   stock                    lists the stock; a negative count means that offline tills oversold the item
 *   orders                   lists the sales of each till
 *   safe                     waits until a second replica has the last order
 */

const USAGE = 'usage: node till.js DIR --listen PORT|HOST:PORT [--peer HOST:PORT]... [--insecure]';
const HELP = 'restock ITEM COUNT, sell ITEM COUNT, stock, orders, safe';

/** Parses a count. */
function countOf(word) {
  const count = Number(word);
  if (!Number.isSafeInteger(count) || count < 1) throw new Error(`${word ?? 'nothing'} is not a positive integer`);
  return count;
}

class Till {
  #session;
  #orders;
  #stock;
  #name;
  #lastOrder = null;
  #sales = 0;

  constructor(replica, name) {
    this.#session = replica.session();
    this.#orders = this.#session.collection('order/', json());
    this.#stock = this.#session.counters('stock/');
    this.#name = name;
  }

  async restock(item, count) {
    await this.#stock.increment(item, countOf(count));
    return [];
  }

  // Each order has a unique key, and the stock is decremented instead of overwritten, so concurrent sales all count.
  async sell(item, count) {
    const number = `${Date.now().toString(36)}-${++this.#sales}`;
    const sold = countOf(count);
    this.#lastOrder = await this.#session.batch([
      this.#orders.part.put(`${this.#name}/${number}`, { item, count: sold }),
      this.#stock.part.increment(item, -sold),
    ]);
    return [`order ${number}: ${sold} ${item}`];
  }

  async stock() {
    const lines = [];
    for await (const { key, value } of this.#stock.scan()) lines.push(`${key} ${value}`);
    return lines;
  }

  async orders() {
    const sold = new Map();
    for await (const { key, value } of this.#orders.scan()) {
      const [till] = key.split('/');
      sold.set(till, (sold.get(till) ?? 0) + value.count);
    }
    return [...sold].map(([till, count]) => `${till} ${count}`);
  }

  async safe() {
    if (this.#lastOrder === null) return ['there is no order'];
    await this.#lastOrder.replicated(2);
    return ['safe'];
  }

  async do(line) {
    const [command, ...words] = line.trim().split(/\s+/);
    const takes = { restock: 2, sell: 2, stock: 0, orders: 0, safe: 0 }[command];
    if (takes !== words.length || words[0]?.includes('/')) throw new Error(HELP);
    return this[command](...words);
  }
}

async function main() {
  const { values, positionals } = parseArgs({
    options: {
      listen: { type: 'string' },
      insecure: { type: 'boolean', default: false },
      peer: { type: 'string', multiple: true, default: [] },
    },
    allowPositionals: true,
  });
  const [dir, ...more] = positionals;
  if (dir === undefined || more.length > 0 || values.listen === undefined) throw new Error(USAGE);
  const listen = /^\d+$/.test(values.listen) ? Number(values.listen) : values.listen;
  const name = basename(resolve(dir));
  const replica = await openReplica({
    id: name,
    dataDir: dir,
    listen,
    insecure: values.insecure,
    peers: values.peer,
    cluster: 'tills',
  });
  try {
    console.log(`${name} at ${replica.address.host}:${replica.address.port}`);
    const till = new Till(replica, name);
    for await (const line of createInterface({ input: process.stdin })) {
      const lines = await till.do(line).catch((error) => [`? ${error.message}`]);
      for (const said of [...lines, '.']) console.log(said);
    }
  } finally {
    await replica.close();
  }
}

main().catch((error) => {
  console.error(error.code === undefined ? error.message : `${error.code}: ${error.message}. ${error.advice}`);
  process.exitCode = 1;
});
