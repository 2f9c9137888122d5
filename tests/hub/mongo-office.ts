import { deletesAmong, type HeadOffice, manual } from './head-office.js';
import { inMongo } from './mongo-cluster.js';

export function onMongo(create: HeadOffice['create']): HeadOffice {
  const all = (url: string, name: string, filter = {}) =>
    inMongo(url, (db) => db.collection(name).find(filter).toArray());
  const names = ['rows', 'states', 'archive', 'displaced', 'replicas'];
  return {
    create,
    takings: async (url) => {
      const archived = (await all(url, 'archive')).sort((a, b) => a.archivedAt - b.archivedAt);
      const versions = [...archived.filter(({ reason }) => reason !== 'rejected'), ...(await all(url, 'values'))];
      return [...new Map(versions.map((version) => [version.key, version])).values()]
        .filter(
          ({ key, reason, isDropped }) => key.startsWith('sale/') && !(reason === 'deleted' && isDropped === false),
        )
        .reduce((sum, { json }) => sum + (json?.cents ?? 0), 0);
    },
    archive: async (url) =>
      (await all(url, 'archive')).map(({ key, reason, isDropped }) => `${key} ${reason} ${isDropped ?? null}`).sort(),
    watchDeletes: async (url) => {
      const changesSince = new Function(`return ${/```js\n(.*?)```/s.exec(manual())[1]}`)();
      const { token } = await inMongo(url, (db) => changesSince(db));
      return async () => deletesAmong((await inMongo(url, (db) => changesSince(db, token))).changes);
    },
    prune: (url, table) =>
      inMongo(url, (db) => db.collection(table === 'values' ? 'rows' : table).deleteMany({ key: /^sale\// })),
    age: (url, table, days) => {
      const [name, field] = table === 'values' ? ['rows', 'changedAt'] : [table, 'displacedAt'];
      const $set = { [field]: { $subtract: [`$${field}`, days * 86_400_000] } };
      return inMongo(url, (db) => db.collection(name).updateMany({ [field]: { $exists: true } }, [{ $set }]));
    },
    backUp: async ({ url }) => {
      const saved = await Promise.all(names.map((name) => all(url, name)));
      return () =>
        inMongo(url, (db) =>
          db.client.withSession((session) =>
            session.withTransaction(async () => {
              for (const [i, name] of names.entries()) {
                await db.collection(name).deleteMany({}, { session });
                if (saved[i].length > 0) await db.collection(name).insertMany(saved[i], { session });
              }
            }),
          ),
        );
    },
    dump: async (url, except) =>
      (await Promise.all(names.filter((name) => name !== except).map((name) => all(url, name))))
        .flat()
        .flatMap(Object.values)
        .join(),
  };
}
