import type pg from 'pg';

/** TPC-C's consistency conditions (clause 3.3.2 of its specification). Each query returns the rows that violate one. */
const CONDITIONS: readonly string[] = [
  `select * from warehouse
  where w_ytd is distinct from (select sum(d_ytd) from district where d_w_id = w_id)`,

  `select * from district
  where d_next_o_id - 1 is distinct from (select max(o_id) from orders where o_w_id = d_w_id and o_d_id = d_id)
    or d_next_o_id - 1 <> (select max(no_o_id) from new_order where no_w_id = d_w_id and no_d_id = d_id)`,

  `select no_w_id, no_d_id, count(*) from new_order group by no_w_id, no_d_id
  having max(no_o_id) - min(no_o_id) + 1 <> count(*)`,

  `select * from district
  where (select sum(o_ol_cnt) from orders where o_w_id = d_w_id and o_d_id = d_id)
    is distinct from (select count(*) from order_line where ol_w_id = d_w_id and ol_d_id = d_id)`,

  `select * from orders full join new_order on (no_w_id, no_d_id, no_o_id) = (o_w_id, o_d_id, o_id)
  where o_id is null or (o_carrier_id is null) <> (no_o_id is not null)`,

  `select * from orders full join
    (select ol_w_id, ol_d_id, ol_o_id, count(*) as lines from order_line group by ol_w_id, ol_d_id, ol_o_id) line
    on (ol_w_id, ol_d_id, ol_o_id) = (o_w_id, o_d_id, o_id)
  where o_ol_cnt is distinct from lines`,

  `select * from order_line join orders on (ol_w_id, ol_d_id, ol_o_id) = (o_w_id, o_d_id, o_id)
  where (ol_delivery_d is null) <> (o_carrier_id is null)`,

  `select * from warehouse
  where w_ytd is distinct from (select sum(h_amount) from history where h_w_id = w_id)`,

  `select * from district
  where d_ytd is distinct from (select sum(h_amount) from history where h_w_id = d_w_id and h_d_id = d_id)`,

  `select c_w_id, c_d_id, c_id, c_balance, delivered, paid from customer
  left join (select h_c_w_id, h_c_d_id, h_c_id, sum(h_amount) as paid from history group by h_c_w_id, h_c_d_id, h_c_id) h
    on (h_c_w_id, h_c_d_id, h_c_id) = (c_w_id, c_d_id, c_id)
  left join DELIVERED on (o_w_id, o_d_id, o_c_id) = (c_w_id, c_d_id, c_id)
  where c_balance is distinct from coalesce(delivered, 0) - paid`,

  // The specification states this only for the initial rows. After that, each delivery is counted at its customer.
  `select * from district
  where (select count(*) from orders where o_w_id = d_w_id and o_d_id = d_id)
    - (select count(*) from new_order where no_w_id = d_w_id and no_d_id = d_id)
    <> (select 7 * count(*) / 10 + sum(c_delivery_cnt) from customer where c_w_id = d_w_id and c_d_id = d_id)`,

  `select c_w_id, c_d_id, c_id, c_balance, c_ytd_payment, delivered from customer
  left join DELIVERED on (o_w_id, o_d_id, o_c_id) = (c_w_id, c_d_id, c_id)
  where c_balance + c_ytd_payment <> coalesce(delivered, 0)`,
];

const DELIVERED = `(select o_w_id, o_d_id, o_c_id, sum(ol_amount) as delivered
  from orders join order_line on (ol_w_id, ol_d_id, ol_o_id) = (o_w_id, o_d_id, o_id)
  where ol_delivery_d is not null group by o_w_id, o_d_id, o_c_id) o`;

/** Returns a line for each condition that does not hold. No transaction may run meanwhile. */
export async function brokenConditions(client: pg.ClientBase): Promise<readonly string[]> {
  const broken: string[] = [];
  for (const [n, query] of CONDITIONS.entries()) {
    const { rows, rowCount } = await client.query(`${query.replace('DELIVERED', DELIVERED)} limit 1000`);
    if (rows.length > 0) broken.push(`condition ${n + 1} is broken by ${rowCount} rows: ${JSON.stringify(rows[0])}`);
  }
  return broken;
}
