import { onTestFinished, test } from 'vitest';
import { MISSING } from '../group/postgres/installed.js';
import { Members } from '../group/postgres/members.js';
import { runKills } from './kills.js';
import { sql } from './postgres-server.js';

const AUDIT = `
  create table audit (version text);
  create function audit() returns trigger language plpgsql as $$
    begin insert into audit values (concat_ws(' ', new.site, new.key, new.stamp, new.value)); return null; end $$;
  create trigger audit after insert or update on hub.values for each row execute function audit()`;

test.skipIf(MISSING !== null)(
  "a hub on Barista's PostgreSQL loses and repeats nothing through kills and a failover",
  async () => {
    const members = new Members(['1', '2', '3']);
    onTestFinished(() => members.end());
    await members.begin();
    const primary = await members.primary();
    const survivor = members.ids.find((id) => id !== primary);
    const urls = [survivor, primary].map(
      (id) => `postgres://postgres@127.0.0.1:${members.running.get(id).postgresPort}/postgres`,
    );
    await runKills({
      urls,
      sites: 2,
      audit: async () => {
        await sql(urls[0], AUDIT);
        return async () => (await sql(urls[0], 'table audit')).map(({ version }) => version);
      },
      faults: {
        'the primary': () => {
          members.killPostgres(primary);
          members.kill(primary);
        },
      },
    });
  },
);
