#!/usr/bin/env bash
# Runs the tests of the ORM adapters with other versions of the ORMs, and compiles a program against the built
# declarations: scripts/try-orms.sh KYSELY_VERSION DRIZZLE_VERSION
set -euo pipefail
cd "$(dirname "$0")/.."
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
echo '{ "type": "module" }' >"$folder/package.json"
# Auth.js names only one minor version of Kysely as its peer.
npm install --silent --no-audit --no-fund --legacy-peer-deps --prefix "$folder" \
  "kysely@$1" "drizzle-orm@$2" @auth/kysely-adapter @types/node@26
for name in kysely drizzle-orm; do node -p "'$name ' + require('$folder/node_modules/$name/package.json').version"; done

BARISTA_ORMS=$folder node node_modules/vitest/vitest.mjs run tests/client/orm

# A link would resolve the ORMs of this checkout.
mkdir -p "$folder/node_modules/barista/dist"
cp package.json "$folder/node_modules/barista"
cp -r dist/src "$folder/node_modules/barista/dist"
cat >"$folder/program.ts" <<'END'
import { connect } from 'barista/client';
import { drizzle, stream } from 'barista/drizzle';
import { BaristaDialect } from 'barista/kysely';
import { integer, sqliteTable, text } from 'drizzle-orm/sqlite-core';
import { Kysely } from 'kysely';

const database = (await connect({ endpoints: ['127.0.0.1:7070'] })).group.sql('shop');
new Kysely<object>({ dialect: new BaristaDialect({ database }) });
const orders = sqliteTable('orders', { id: integer().primaryKey(), what: text().notNull() });
END
if [ -d "$folder/node_modules/drizzle-orm/sqlite-core/async" ]; then
  options="relations: (await import('drizzle-orm')).defineRelations({ orders })"
else
  options='schema: { orders }'
fi
cat >>"$folder/program.ts" <<END
const db = drizzle(database, { $options, timeoutMs: 100 });
(await db.transaction(async (tx) => await tx.insert(orders).values({ what: 'tea' }))).changes.toFixed();
const [rows] = await db.batch([db.query.orders.findMany()]);
rows[0]?.what.trim();
// @ts-expect-error: it was not selected
for await (const row of stream(db.select({ id: orders.id }).from(orders))) row.what;
END
tsc=$PWD/node_modules/.bin/tsc
cd "$folder"
"$tsc" --noEmit --strict --skipLibCheck --module nodenext --target esnext --types node program.ts
node --input-type=module -e "await import('barista/drizzle'); await import('barista/kysely')"
