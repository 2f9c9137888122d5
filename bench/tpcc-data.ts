import type pg from 'pg';
import type { Random } from '../src/base/random.js';

/* The tables of TPC-C and their initial rows (clauses 1.3 and 4.3 of its specification, revision 5.11). */

export interface Scale {
  readonly warehouses: number;
  /** The customers of a district, who begin with one order each. */
  readonly customers: number;
  readonly items: number;
}

export const DISTRICTS = 10;
const ROWS_AT_ONCE = 10_000;

const ADDRESS = 'street_1 varchar(20), street_2 varchar(20), city varchar(20), state char(2), zip char(9)';
const address = (prefix: string): string => ADDRESS.replaceAll(/(\w+)(?= (?:var)?char)/g, `${prefix}_$1`);

const S_DIST = Array.from({ length: DISTRICTS }, (_, n) => `s_dist_${`${n + 1}`.padStart(2, '0')}`);

const TABLES = `
create table warehouse (
  w_id int primary key, w_name varchar(10), ${address('w')}, w_tax numeric(4, 4), w_ytd numeric(12, 2));
create table district (
  d_id int, d_w_id int, d_name varchar(10), ${address('d')}, d_tax numeric(4, 4), d_ytd numeric(12, 2), d_next_o_id int,
  primary key (d_w_id, d_id));
create table customer (
  c_id int, c_d_id int, c_w_id int, c_first varchar(16), c_middle char(2), c_last varchar(16), ${address('c')},
  c_phone char(16), c_since timestamptz, c_credit char(2), c_credit_lim numeric(12, 2), c_discount numeric(4, 4),
  c_balance numeric(12, 2), c_ytd_payment numeric(12, 2), c_payment_cnt int, c_delivery_cnt int, c_data varchar(500),
  primary key (c_w_id, c_d_id, c_id));
create table history (
  h_c_id int, h_c_d_id int, h_c_w_id int, h_d_id int, h_w_id int, h_date timestamptz, h_amount numeric(6, 2),
  h_data varchar(24));
create table orders (
  o_id int, o_d_id int, o_w_id int, o_c_id int, o_entry_d timestamptz, o_carrier_id int, o_ol_cnt int, o_all_local int,
  primary key (o_w_id, o_d_id, o_id));
create table new_order (no_o_id int, no_d_id int, no_w_id int, primary key (no_w_id, no_d_id, no_o_id));
create table item (
  i_id int primary key, i_im_id int, i_name varchar(24), i_price numeric(5, 2), i_data varchar(50));
create table stock (
  s_i_id int, s_w_id int, s_quantity int, ${S_DIST.map((name) => `${name} char(24)`).join(', ')},
  s_ytd int, s_order_cnt int, s_remote_cnt int, s_data varchar(50), primary key (s_w_id, s_i_id));
create table order_line (
  ol_o_id int, ol_d_id int, ol_w_id int, ol_number int, ol_i_id int, ol_supply_w_id int, ol_delivery_d timestamptz,
  ol_quantity int, ol_amount numeric(6, 2), ol_dist_info char(24), primary key (ol_w_id, ol_d_id, ol_o_id, ol_number));`;

const INDEXES = `
create index customer_by_name on customer (c_w_id, c_d_id, c_last, c_first);
create index orders_by_customer on orders (o_w_id, o_d_id, o_c_id, o_id);`;

const SYLLABLES = ['BAR', 'OUGHT', 'ABLE', 'PRI', 'PRES', 'ESE', 'ANTI', 'CALLY', 'ATION', 'EING'];
const LETTERS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789';

/** Draws an integer from `min` to `max`. */
export function between(random: Random, min: number, max: number): number {
  return min + random.below(max - min + 1);
}

/** NURand, the non-uniform distribution of clause 2.1.6. `c` is a constant of the run. */
export function uneven(random: Random, a: number, c: number, min: number, max: number): number {
  return (((random.below(a + 1) | between(random, min, max)) + c) % (max - min + 1)) + min;
}

/** Draws the last name of a customer, of as many as there are in a district. */
export function lastName(random: Random, { customers }: Scale, c: number): string {
  return nameOf(uneven(random, 255, c, 0, Math.min(customers, 1_000) - 1));
}

/** Makes a last name of the three digits of a number. */
function nameOf(number: number): string {
  return [...`${number}`.padStart(3, '0')].map((digit) => SYLLABLES[Number(digit)]).join('');
}

function letters(random: Random, min: number, max: number, from = LETTERS): string {
  let text = '';
  for (let left = between(random, min, max); left > 0; left--) text += from[random.below(from.length)];
  return text;
}

/** One in ten of these strings contains ORIGINAL. */
function brandText(random: Random): string {
  const text = letters(random, 26, 50);
  if (random.below(10) > 0) return text;
  const at = random.below(text.length - 7);
  return `${text.slice(0, at)}ORIGINAL${text.slice(at + 8)}`;
}

function place(random: Random, prefix: string): Record<string, string> {
  return {
    [`${prefix}_street_1`]: letters(random, 10, 20),
    [`${prefix}_street_2`]: letters(random, 10, 20),
    [`${prefix}_city`]: letters(random, 10, 20),
    [`${prefix}_state`]: letters(random, 2, 2),
    [`${prefix}_zip`]: `${letters(random, 4, 4, '0123456789')}11111`,
  };
}

function shuffled(length: number, random: Random): readonly number[] {
  const numbers = Array.from({ length }, (_, n) => n + 1);
  for (let n = length - 1; n > 0; n--) {
    const other = random.below(n + 1);
    [numbers[n], numbers[other]] = [numbers[other] as number, numbers[n] as number];
  }
  return numbers;
}

type Rows = Iterable<Record<string, unknown>>;

async function insert(client: pg.ClientBase, table: string, rows: Rows): Promise<void> {
  const text = `insert into ${table} select * from json_populate_recordset(null::${table}, $1)`;
  let batch: Record<string, unknown>[] = [];
  for (const row of rows) {
    batch.push(row);
    if (batch.length < ROWS_AT_ONCE) continue;
    await client.query(text, [JSON.stringify(batch)]);
    batch = [];
  }
  if (batch.length > 0) await client.query(text, [JSON.stringify(batch)]);
}

/** Creates and fills the tables. */
export async function populate(client: pg.ClientBase, scale: Scale, random: Random): Promise<void> {
  await client.query(TABLES);
  await insert(client, 'item', items(scale, random));
  for (let w = 1; w <= scale.warehouses; w++) {
    await insert(client, 'stock', stock(scale, random, w));
    for (let d = 1; d <= DISTRICTS; d++) await fillDistrict(client, scale, random, w, d);
    const ytd = 10 * DISTRICTS * scale.customers;
    const tax = random.below(2_001) / 10_000;
    const row = { w_id: w, w_name: letters(random, 6, 10), ...place(random, 'w'), w_tax: tax, w_ytd: ytd };
    await insert(client, 'warehouse', [row]);
  }
  await client.query(INDEXES);
  await client.query('vacuum analyze');
}

function* items({ items }: Scale, random: Random): Rows {
  for (let id = 1; id <= items; id++) {
    yield {
      i_id: id,
      i_im_id: between(random, 1, 10_000),
      i_name: letters(random, 14, 24),
      i_price: between(random, 100, 10_000) / 100,
      i_data: brandText(random),
    };
  }
}

function* stock({ items }: Scale, random: Random, w: number): Rows {
  for (let id = 1; id <= items; id++) {
    yield {
      s_i_id: id,
      s_w_id: w,
      s_quantity: between(random, 10, 100),
      ...Object.fromEntries(S_DIST.map((name) => [name, letters(random, 24, 24)])),
      s_ytd: 0,
      s_order_cnt: 0,
      s_remote_cnt: 0,
      s_data: brandText(random),
    };
  }
}

async function fillDistrict(client: pg.ClientBase, scale: Scale, random: Random, w: number, d: number): Promise<void> {
  const now = new Date().toISOString();
  const { customers, items } = scale;
  const customerRows: Record<string, unknown>[] = [];
  const payments: Record<string, unknown>[] = [];
  for (let id = 1; id <= customers; id++) {
    customerRows.push({
      c_id: id,
      c_d_id: d,
      c_w_id: w,
      c_first: letters(random, 8, 16),
      c_middle: 'OE',
      c_last: id <= 1_000 ? nameOf(id - 1) : lastName(random, scale, 223),
      ...place(random, 'c'),
      c_phone: letters(random, 16, 16, '0123456789'),
      c_since: now,
      c_credit: random.below(10) === 0 ? 'BC' : 'GC',
      c_credit_lim: 50_000,
      c_discount: random.below(5_001) / 10_000,
      c_balance: -10,
      c_ytd_payment: 10,
      c_payment_cnt: 1,
      c_delivery_cnt: 0,
      c_data: letters(random, 300, 500),
    });
    const payer = { h_c_id: id, h_c_d_id: d, h_c_w_id: w, h_d_id: d, h_w_id: w };
    payments.push({ ...payer, h_date: now, h_amount: 10, h_data: letters(random, 12, 24) });
  }
  const orders: Record<string, unknown>[] = [];
  const lines: Record<string, unknown>[] = [];
  for (const [n, customer] of shuffled(customers, random).entries()) {
    const id = n + 1;
    const isDelivered = 10 * id <= 7 * customers;
    const count = between(random, 5, 15);
    const carrier = isDelivered ? between(random, 1, 10) : null;
    const order = { o_id: id, o_d_id: d, o_w_id: w, o_c_id: customer, o_entry_d: now, o_carrier_id: carrier };
    orders.push({ ...order, o_ol_cnt: count, o_all_local: 1 });
    for (let number = 1; number <= count; number++) {
      lines.push({
        ol_o_id: id,
        ol_d_id: d,
        ol_w_id: w,
        ol_number: number,
        ol_i_id: between(random, 1, items),
        ol_supply_w_id: w,
        ol_delivery_d: isDelivered ? now : null,
        ol_quantity: 5,
        ol_amount: isDelivered ? 0 : between(random, 1, 999_999) / 100,
        ol_dist_info: letters(random, 24, 24),
      });
    }
  }
  const row = { d_id: d, d_w_id: w, d_name: letters(random, 6, 10), ...place(random, 'd') };
  const counts = { d_tax: random.below(2_001) / 10_000, d_ytd: 10 * customers, d_next_o_id: customers + 1 };
  await insert(client, 'district', [{ ...row, ...counts }]);
  await insert(client, 'customer', customerRows);
  await insert(client, 'history', payments);
  await insert(client, 'orders', orders);
  await insert(client, 'order_line', lines);
  await client.query(
    `insert into new_order select o_id, o_d_id, o_w_id from orders
    where o_w_id = $1 and o_d_id = $2 and o_carrier_id is null`,
    [w, d],
  );
}
