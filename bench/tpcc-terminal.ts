import type pg from 'pg';
import type { Random } from '../src/base/random.js';
import { between, DISTRICTS, lastName, type Scale, uneven } from './tpcc-data.js';

/*
 * The five transactions of TPC-C (clause 2 of its specification), in their standard mix. They read everything that a
 * terminal would display.
 */

/** The NURand constants of a run. */
const C = { name: 123, customer: 259, item: 7911 };

/** The deck from which a terminal takes its next transaction (clause 5.2.4.2). */
const DECK = [
  ...Array.from({ length: 10 }, () => ['new order', 'payment'] as const).flat(),
  'order status',
  'delivery',
  'stock level',
] as const;

interface Place {
  readonly warehouse: number;
  readonly district: number;
}

/** An executed transaction. `order` is a new order's number in its district. */
export type Done = Place & { readonly kind: (typeof DECK)[number]; readonly order?: number };

/** Prepares a statement, which is planned once for each connection. */
function statement<Row extends pg.QueryResultRow = pg.QueryResultRow>(name: string, text: string) {
  return async (client: pg.ClientBase, ...values: readonly unknown[]): Promise<readonly Row[]> =>
    (await client.query<Row>({ name, text, values: [...values] })).rows;
}

const orderCustomer = statement(
  'order-customer',
  `select w_tax, c_discount, c_last, c_credit from warehouse, customer
  where w_id = $1 and c_w_id = $1 and c_d_id = $2 and c_id = $3`,
);
const takeNumber = statement<{ order: number }>(
  'take-number',
  `update district set d_next_o_id = d_next_o_id + 1 where d_w_id = $1 and d_id = $2
  returning d_next_o_id - 1 as order, d_tax`,
);
const addOrder = statement(
  'add-order',
  `insert into orders (o_w_id, o_d_id, o_id, o_c_id, o_entry_d, o_ol_cnt, o_all_local)
  values ($1, $2, $3, $4, now(), $5, $6)`,
);
const addNewOrder = statement('add-new-order', 'insert into new_order (no_w_id, no_d_id, no_o_id) values ($1, $2, $3)');
const readItems = statement<{ i_id: number; i_price: string }>(
  'read-items',
  'select i_id, i_price, i_name, i_data from item where i_id = any($1::int[])',
);
/** Locks the rows in a fixed order, to avoid deadlocks between orders. */
const readStock = Array.from({ length: DISTRICTS }, (_, n) =>
  statement<{ s_w_id: number; s_i_id: number; s_quantity: number; info: string }>(
    `read-stock-${n + 1}`,
    `select s_w_id, s_i_id, s_quantity, s_dist_${`${n + 1}`.padStart(2, '0')} as info, s_data from stock
    where (s_w_id, s_i_id) in (select * from unnest($1::int[], $2::int[])) order by s_w_id, s_i_id for update`,
  ),
);
const takeStock = statement(
  'take-stock',
  `update stock set s_quantity = left_over, s_ytd = s_ytd + taken, s_order_cnt = s_order_cnt + orders,
    s_remote_cnt = s_remote_cnt + remote
  from unnest($1::int[], $2::int[], $3::int[], $4::int[], $5::int[], $6::int[])
    as t (w, i, left_over, taken, orders, remote)
  where s_w_id = w and s_i_id = i`,
);
const addLines = statement(
  'add-lines',
  `insert into order_line (ol_w_id, ol_d_id, ol_o_id, ol_number, ol_i_id, ol_supply_w_id, ol_quantity, ol_amount,
    ol_dist_info)
  select $1, $2, $3, number, item, supply, quantity, amount, info
  from unnest($4::int[], $5::int[], $6::int[], $7::numeric[], $8::text[]) with ordinality
    as t (item, supply, quantity, amount, info, number)`,
);

const customersNamed = statement<{ c_id: number }>(
  'customers-named',
  'select c_id from customer where c_w_id = $1 and c_d_id = $2 and c_last = $3 order by c_first',
);
/** Customers with bad credit have their payments noted (clause 2.5.2.2). */
const payAsCustomer = statement(
  'pay-as-customer',
  `update customer set c_balance = c_balance - $4, c_ytd_payment = c_ytd_payment + $4, c_payment_cnt = c_payment_cnt + 1,
    c_data = case c_credit when 'BC' then left(concat_ws(' ', c_id, c_d_id, c_w_id, $6::int, $5::int, $4, c_data), 500)
      else c_data end
  where c_w_id = $1 and c_d_id = $2 and c_id = $3
  returning c_first, c_middle, c_last, c_street_1, c_street_2, c_city, c_state, c_zip, c_phone, c_since, c_credit,
    c_credit_lim, c_discount, c_balance, case c_credit when 'BC' then left(c_data, 200) end as c_data`,
);
const payDistrict = statement<{ d_name: string }>(
  'pay-district',
  `update district set d_ytd = d_ytd + $3 where d_w_id = $1 and d_id = $2
  returning d_name, d_street_1, d_street_2, d_city, d_state, d_zip`,
);
const payWarehouse = statement<{ w_name: string }>(
  'pay-warehouse',
  `update warehouse set w_ytd = w_ytd + $2 where w_id = $1
  returning w_name, w_street_1, w_street_2, w_city, w_state, w_zip`,
);
const addPayment = statement('add-payment', 'insert into history values ($1, $2, $3, $4, $5, now(), $6, $7)');

const readCustomer = statement(
  'read-customer',
  'select c_balance, c_first, c_middle, c_last from customer where c_w_id = $1 and c_d_id = $2 and c_id = $3',
);
const readLastOrder = statement<{ o_id: number }>(
  'read-last-order',
  `select o_id, o_entry_d, o_carrier_id from orders where o_w_id = $1 and o_d_id = $2 and o_c_id = $3
  order by o_id desc limit 1`,
);
const readLines = statement(
  'read-lines',
  `select ol_i_id, ol_supply_w_id, ol_quantity, ol_amount, ol_delivery_d from order_line
  where ol_w_id = $1 and ol_d_id = $2 and ol_o_id = $3`,
);

/** Serializes the deliveries of a warehouse, so that each finds the oldest orders. */
const queueDelivery = statement('queue-delivery', 'select pg_advisory_xact_lock($1)');
const takeOldest = statement<{ no_d_id: number; no_o_id: number }>(
  'take-oldest',
  `delete from new_order using (select d, (select min(no_o_id) from new_order where no_w_id = $1 and no_d_id = d) as o
    from generate_series(1, ${DISTRICTS}) d) oldest
  where no_w_id = $1 and no_d_id = d and no_o_id = o returning no_d_id, no_o_id`,
);
const deliverOrders = statement<{ o_d_id: number; o_c_id: number }>(
  'deliver-orders',
  `update orders set o_carrier_id = $4 from unnest($2::int[], $3::int[]) as t (d, o)
  where o_w_id = $1 and o_d_id = d and o_id = o returning o_d_id, o_c_id`,
);
const deliverLines = statement<{ d: number; amount: string }>(
  'deliver-lines',
  `with line as (update order_line set ol_delivery_d = now() from unnest($2::int[], $3::int[]) as t (d, o)
    where ol_w_id = $1 and ol_d_id = d and ol_o_id = o returning d, ol_amount)
  select d, sum(ol_amount) as amount from line group by d`,
);
const deliverToCustomers = statement(
  'deliver-to-customers',
  `update customer set c_balance = c_balance + amount, c_delivery_cnt = c_delivery_cnt + 1
  from unnest($2::int[], $3::int[], $4::numeric[]) as t (d, c, amount)
  where c_w_id = $1 and c_d_id = d and c_id = c`,
);

const countLow = statement(
  'count-low',
  `select count(distinct s_i_id) from district
  join order_line on ol_w_id = d_w_id and ol_d_id = d_id and ol_o_id between d_next_o_id - 20 and d_next_o_id - 1
  join stock on s_w_id = d_w_id and s_i_id = ol_i_id
  where d_w_id = $1 and d_id = $2 and s_quantity < $3`,
);

/** A terminal in a district of a warehouse, without keying or think times. */
export class Terminal {
  readonly #scale: Scale;
  readonly #home: Place;
  readonly #random: Random;
  #deck: Done['kind'][] = [];

  constructor(scale: Scale, home: Place, random: Random) {
    this.#scale = scale;
    this.#home = home;
    this.#random = random;
  }

  /** Executes the next transaction. Returns null for an order of an item that does not exist. */
  async next(client: pg.ClientBase): Promise<Done | null> {
    if (this.#deck.length === 0) this.#deck = [...DECK];
    const [kind = 'new order'] = this.#deck.splice(this.#random.below(this.#deck.length), 1);
    const { warehouse } = this.#home;
    const place = { warehouse, district: between(this.#random, 1, DISTRICTS) };
    if (kind === 'new order') {
      const order = await this.#order(client, place);
      return order === null ? null : { kind, ...place, order };
    }
    if (kind === 'payment') await this.#pay(client, place);
    if (kind === 'order status') await this.#showOrder(client, place);
    if (kind === 'delivery') await this.#deliver(client, warehouse);
    if (kind === 'stock level') {
      await countLow(client, warehouse, this.#home.district, between(this.#random, 10, 20));
    }
    return { kind, ...place };
  }

  async #order(client: pg.ClientBase, { warehouse, district }: Place): Promise<number | null> {
    const random = this.#random;
    const customer = this.#customerNumber();
    const count = between(random, 5, 15);
    const isMistaken = random.below(100) === 0;
    const lines = Array.from({ length: count }, (_, n) => ({
      // No item has the last number.
      item: isMistaken && n === count - 1 ? this.#scale.items + 1 : uneven(random, 8191, C.item, 1, this.#scale.items),
      supply: random.below(100) === 0 ? this.#otherWarehouse() : warehouse,
      quantity: between(random, 1, 10),
    }));
    const isLocal = lines.every(({ supply }) => supply === warehouse);

    await client.query('begin');
    await orderCustomer(client, warehouse, district, customer);
    const [{ order } = { order: 0 }] = await takeNumber(client, warehouse, district);
    await addOrder(client, warehouse, district, order, customer, count, isLocal ? 1 : 0);
    await addNewOrder(client, warehouse, district, order);
    const wanted = lines.map(({ item }) => item);
    const prices = new Map((await readItems(client, wanted)).map(({ i_id, i_price }) => [i_id, Number(i_price)]));
    if (wanted.some((id) => !prices.has(id))) {
      await client.query('rollback');
      return null;
    }
    const rows = await readStock[district - 1]?.(
      client,
      lines.map(({ supply }) => supply),
      wanted,
    );
    const stock = new Map(
      rows?.map((row) => [`${row.s_w_id} ${row.s_i_id}`, { ...row, taken: 0, orders: 0, remote: 0 }]),
    );
    const sold = lines.map(({ item, supply, quantity }) => {
      const place = stock.get(`${supply} ${item}`);
      if (place === undefined) throw new Error(`warehouse ${supply} has no stock of item ${item}`);
      place.s_quantity -= quantity;
      if (place.s_quantity < 10) place.s_quantity += 91;
      place.taken += quantity;
      place.orders += 1;
      if (supply !== warehouse) place.remote += 1;
      return { amount: (Math.round(100 * (prices.get(item) ?? 0)) * quantity) / 100, info: place.info };
    });
    const taken = [...stock.values()];
    await takeStock(
      client,
      taken.map((row) => row.s_w_id),
      taken.map((row) => row.s_i_id),
      taken.map((row) => row.s_quantity),
      taken.map((row) => row.taken),
      taken.map((row) => row.orders),
      taken.map((row) => row.remote),
    );
    await addLines(
      client,
      warehouse,
      district,
      order,
      wanted,
      lines.map(({ supply }) => supply),
      lines.map(({ quantity }) => quantity),
      sold.map(({ amount }) => amount),
      sold.map(({ info }) => info),
    );
    await client.query('commit');
    return order;
  }

  async #pay(client: pg.ClientBase, { warehouse, district }: Place): Promise<void> {
    const random = this.#random;
    const isAtHome = random.below(100) < 85 || this.#scale.warehouses === 1;
    const payer = isAtHome
      ? { warehouse, district }
      : { warehouse: this.#otherWarehouse(), district: between(random, 1, DISTRICTS) };
    const amount = between(random, 100, 500_000) / 100;
    const who = this.#customer();

    await client.query('begin');
    const customer = await find(client, payer, who);
    await payAsCustomer(client, payer.warehouse, payer.district, customer, amount, warehouse, district);
    const [{ d_name } = { d_name: '' }] = await payDistrict(client, warehouse, district, amount);
    // All payments of a warehouse contend for this row, so update it last.
    const [{ w_name } = { w_name: '' }] = await payWarehouse(client, warehouse, amount);
    const text = `${w_name}    ${d_name}`;
    await addPayment(client, customer, payer.district, payer.warehouse, district, warehouse, amount, text);
    await client.query('commit');
  }

  async #showOrder(client: pg.ClientBase, place: Place): Promise<void> {
    const who = this.#customer();
    await client.query('begin isolation level repeatable read read only');
    const { warehouse, district } = place;
    const customer = await find(client, place, who);
    await readCustomer(client, warehouse, district, customer);
    const [last] = await readLastOrder(client, warehouse, district, customer);
    if (last !== undefined) await readLines(client, warehouse, district, last.o_id);
    await client.query('commit');
  }

  async #deliver(client: pg.ClientBase, warehouse: number): Promise<void> {
    const carrier = between(this.#random, 1, 10);
    await client.query('begin');
    await queueDelivery(client, warehouse);
    const oldest = await takeOldest(client, warehouse);
    const at = [warehouse, oldest.map(({ no_d_id }) => no_d_id), oldest.map(({ no_o_id }) => no_o_id)];
    const orders = await deliverOrders(client, ...at, carrier);
    const amounts = new Map((await deliverLines(client, ...at)).map(({ d, amount }) => [d, amount]));
    await deliverToCustomers(
      client,
      warehouse,
      orders.map(({ o_d_id }) => o_d_id),
      orders.map(({ o_c_id }) => o_c_id),
      orders.map(({ o_d_id }) => amounts.get(o_d_id)),
    );
    await client.query('commit');
  }

  #customerNumber(): number {
    return uneven(this.#random, 1023, C.customer, 1, this.#scale.customers);
  }

  /** Selects a customer, usually by last name. */
  #customer(): number | string {
    return this.#random.below(100) < 60 ? lastName(this.#random, this.#scale, C.name) : this.#customerNumber();
  }

  #otherWarehouse(): number {
    const { warehouses } = this.#scale;
    if (warehouses === 1) return 1;
    const other = between(this.#random, 1, warehouses - 1);
    return other < this.#home.warehouse ? other : other + 1;
  }
}

/** Returns a customer's number. For a last name it is the median of the customers with that name. */
async function find(client: pg.ClientBase, { warehouse, district }: Place, who: number | string): Promise<number> {
  if (typeof who === 'number') return who;
  const found = await customersNamed(client, warehouse, district, who);
  const middle = found[Math.ceil(found.length / 2) - 1];
  if (middle === undefined) throw new Error(`no customer is called ${who}`);
  return middle.c_id;
}
