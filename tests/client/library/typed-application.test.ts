import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { folderInPackage } from '../../support/package-folder.js';

const writesTo = (store) => `{
  const items = ${store}.collection('i/', json(Item));
  await (await items.put('1', tea)).replicated(2);
  await ${store}.batch([items.part.putIfAbsent('1', tea), ${store}.counters('n/').part.increment('tea')]);
  const item = (await items.scan({ limit: 1 }).toArray())[0].value;
  await items.put(item.count.toFixed(), item);
  await items.merge('1', { owner: 'ana', size: null, table: null }, { create: false });
  await items.merge('1', { at: new Date() });
  await items.merge('1', item, 'first-wins@1');
  await (await items.save('1', item, { ...item, count: 2 }, { always: ['owner'], whole: ['size', '/a/b'] }))?.stable();
  await (await ${store}.batch([items.part.save('1', undefined, tea), items.part.delete('2')]))?.stable();
  await (await ${store}.batch([items.part.delete('2')])).stable();
  // @ts-expect-error
  await (await ${store}.batch([items.part.save('1', item, item)])).stable();
  // @ts-expect-error
  await items.save('1', item, item, { always: ['onwer'] });
  // @ts-expect-error
  await items.save('1', item, { ...item, count: 'two' });
  // @ts-expect-error
  await items.put('1', { owner: null });
  // @ts-expect-error
  await items.merge('1', { owner: null });
  // @ts-expect-error
  await items.merge('1', tea);
  // @ts-expect-error
  items.part.merge('1', { size: { w: 1, h: null } });
}`;

const APPLICATION = `
  import { type } from 'arktype';
  import type { EmbeddedReplica, Collection, FieldsOf, Schema, Session, Store, ValueCodec } from 'barista';
  import type { Store as ClientStore } from 'barista/client';
  import { type Device, type LocalStore, json, openDevice } from 'barista/device';
  import { useAttachmentUrl, useCount, useDevice, useField, useKey, useQuery } from 'barista/react';
  import type { InputHTMLAttributes } from 'react';
  import type { Readable } from 'svelte/store';
  import * as v from 'valibot';
  import { z } from 'zod';

  declare const device: Device;
  const orders = device.collection('a/', json(z.object({ note: z.string().optional(), cents: z.number() })));
  const second = device.collection('b/', json(v.object({ cents: v.number() })));
  const third = device.collection('c/', json(type({ cents: 'number' })));
  const guarded = device.collection('d/', json((value): value is { cents: number } => value !== null));
  for (const each of [await orders.get('1'), await second.get('1'), await third.get('1'), await guarded.get('1')]) each?.cents.toFixed();
  // @ts-expect-error
  await orders.put('1', { cents: '1' });
  // @ts-expect-error
  await second.put('1', { cents: '1' });
  // @ts-expect-error
  await third.put('1', { cents: '1' });

  console.log(device.problems[0].writes[0].value);
  const store: Readable<{ readonly data: readonly { readonly key: string }[] | undefined }> = orders.live({ partial: true });
  const isComplete: boolean = (await orders.query({ partial: true })).complete && useKey(orders, '1', { partial: true }).complete;
  const props: InputHTMLAttributes<HTMLInputElement>[] = [
    useField(orders, '1', { field: 'note' }).props,
    useField(device.collection('e/'), '1').props,
    useField(device.collection('f/', json()), '1', { field: 'note' }).props,
  ];
  useField(orders, '1', { field: 'cents' });
  useField(device.counters('n/'), '1');
  useField(device.collection('n/', json<number>()), '1', { type: 'number' });
  const tabs = device.collection('t/', json<{ tip?: number; paid: boolean }>());
  useField(tabs, '1', { field: 'tip', type: 'number' });
  // @ts-expect-error
  useField(tabs, '1', { field: 'tip' });
  // @ts-expect-error
  useField(tabs, '1', { field: 'paid' });
  // @ts-expect-error
  useField(orders, '1', { field: 'note', type: 'number' });
  // @ts-expect-error
  useField(orders, '1');
  const opened = useDevice(() => openDevice({ name: 'a', servers: [] }));
  const url: string | undefined = useAttachmentUrl(opened.device?.attachments('g/'), '1').data;
  const sum = (useCount(orders, {}).data ?? 0) + (useQuery(orders, {}).data?.[0].value.cents ?? 0);

  declare const replica: EmbeddedReplica;
  declare const remote: Session;
  const stores: (Store & ClientStore)[] = [device, replica.session(), remote];
  const locals: LocalStore[] = [device, replica.session()];
  // @ts-expect-error
  locals.push(remote);
  const Item = z.object({
    name: z.string(),
    count: z.number().default(1),
    at: z.coerce.date<string>().optional(),
    owner: z.string().nullable(),
    table: z.number().nullable().default(null),
    size: z.object({ w: z.number(), h: z.number().nullable() }).optional(),
  });
  const tea = { name: 'tea', owner: null, at: '2026-04-01' };
  ${['device', 'remote', 'replica.session()', 'stores[0]', 'locals[0]'].map(writesTo).join('')}
  await replica.session({ codec: json(Item) }).put('1', tea);
  await device.collection('i/', json(v.object({ n: v.optional(v.number(), 1) }))).put('1', {});
  await device.collection('i/', json(type({ n: 'number = 1' }))).put('1', {});
  useField(locals[0].collection('i/', json(Item)), '1', { field: 'owner' });
  useKey(locals[0].collection('i/', json(Item)), '1').data?.count.toFixed();

  // Programs that name only the output type.
  type Item = z.output<typeof Item>;
  const named: Collection<Item>[] = [remote.collection('i/', json(Item)), remote.collection('i/', json<Item>(Item))];
  const codec: ValueCodec<Item> = json(Item);
  const schema: Schema<Item> = Item;
  // @ts-expect-error
  await remote.collection('i/', json(schema)).put('1', 7);
  const edit = <V>(to: Collection<V>, whole: V, fields: FieldsOf<V>) => [to.merge('1', whole), to.part.merge('1', fields)];
  const first = <V>(collection: Collection<V>) => collection.get('1');
  (await first(remote.collection('i/', json(Item))))?.count.toFixed();
  const own = remote.collection('o/', { name: 'own', encode: (n: number) => Uint8Array.of(n), decode: (bytes) => bytes[0] });
  (await own.get('1'))?.toFixed();
  // @ts-expect-error
  await own.put('1', '1');
  await device.collection('j/', json()).merge('1', { a: null, b: { c: [null], d: null } });
  await remote.collection('j/', json<{ items: Record<string, string> }>()).merge('1', { items: { a: null } });
`;

test('schemas, hooks, stores and problems have types that a strict application can use', async () => {
  const folder = folderInPackage('typed-application');
  writeFileSync(`${folder}/main.ts`, APPLICATION);
  const options = '--ignoreConfig --strict --noEmit --skipLibCheck --module nodenext --target es2023'.split(' ');
  const run = promisify(execFile)(process.execPath, [
    'node_modules/typescript/bin/tsc',
    ...options,
    `${folder}/main.ts`,
  ]);
  expect((await run.catch((failure) => failure)).stdout).toBe('');
  await run;
});
