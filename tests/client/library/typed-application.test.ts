import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { folderInPackage } from '../../support/package-folder.js';

const APPLICATION = `
  import { type } from 'arktype';
  import { type Device, json, openDevice } from 'barista/device';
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
  // @ts-expect-error
  useField(orders, '1', { field: 'cents' });
  // @ts-expect-error
  useField(orders, '1');
  const opened = useDevice(() => openDevice({ name: 'a', servers: [] }));
  const url: string | undefined = useAttachmentUrl(opened.device?.attachments('g/'), '1').data;
  const sum = (useCount(orders, {}).data ?? 0) + (useQuery(orders, {}).data?.[0].value.cents ?? 0);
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
