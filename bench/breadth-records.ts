/* The calls that `breadth` times, and their form in SQL. */

export type Item = Readonly<Record<string, unknown>>;

/** The calls on the JSON records of one prefix. An interface lacks those that it does not offer. */
export interface Records {
  get(key: string): Promise<Item | undefined>;
  put(key: string, value: Item): Promise<unknown>;
  merge(key: string, patch: Item): Promise<unknown>;
  delete(key: string): Promise<unknown>;
  putAll(entries: readonly (readonly [string, Item])[]): Promise<unknown>;
  save(key: string, opened: Item, edited: Item): Promise<unknown>;
  /** These return the number of records that they have read. */
  getMany(keys: readonly string[]): Promise<number>;
  scan(limit?: number): Promise<number>;
  count(): Promise<number>;
  /** Reads a page of one till's records, by an index that the first call declares. */
  query(till: number): Promise<number>;
  /** These put a value, and wait until a watch of the prefix, or a live query of its first page, shows it. */
  putWatched(key: string, value: Item): Promise<unknown>;
  putLive(key: string, value: Item): Promise<unknown>;
  /** Puts a value, and keeps the former ones. */
  putKept(key: string, value: Item): Promise<unknown>;
  history(key: string): Promise<number>;
  getAsOf(key: string, time: Date): Promise<Item | undefined>;
  putFile(key: string, bytes: Uint8Array<ArrayBuffer>): Promise<unknown>;
  /** Returns the number of bytes. */
  getFile(key: string): Promise<number>;
  /** Runs a script of so many puts, from the start of its processes. */
  script(puts: number): Promise<unknown>;
}

export interface Store {
  readonly records: Partial<Records>;
  /** Writes the records that exist before the measurement. Default: `putAll`. */
  readonly fill?: Records['putAll'];
  /** The name of a feature that it lacks although it has the call. */
  readonly lacks?: string;
  close(): Promise<unknown>;
}

export const PAGE = 20;

/** Executes one statement, and returns its rows. */
export type Execute = (sql: string, ...parameters: (string | number)[]) => Promise<readonly Item[]>;

export const SCHEMA = `
  create table records(key text primary key, value text) without rowid;
  create table revisions(key text, at integer, value text);
  create index revisions_at on revisions(key, at);
  create view kept as select * from revisions;
  create trigger keep instead of insert on kept begin
    insert into revisions values (new.key, new.at, new.value);
    replace into records values (new.key, new.value);
  end`;

/** The calls in SQL, on a database with `SCHEMA`. Without watches, a program reads again after its write. */
export function sqlRecords(read: Execute, write = read): Omit<Records, 'putFile' | 'getFile' | 'script'> {
  const values = async (...statement: Parameters<Execute>): Promise<Item[]> =>
    (await read(...statement)).map((row) => JSON.parse(row['value'] as string) as Item);
  const get = async (key: string) => (await values('select value from records where key = ?', key))[0];
  const put = (key: string, value: Item) => write('replace into records values (?, ?)', key, JSON.stringify(value));
  const scan = async (limit = -1) => (await values('select * from records order by key limit ?', limit)).length;
  let indexed: Promise<unknown> | undefined;
  return {
    get,
    put,
    scan,
    merge: (key, patch) =>
      write('update records set value = json_patch(value, ?) where key = ?', JSON.stringify(patch), key),
    delete: (key) => write('delete from records where key = ?', key),
    putAll: (entries) =>
      write(
        `replace into records values ${entries.map(() => '(?, ?)').join()}`,
        ...entries.flatMap(([key, value]) => [key, JSON.stringify(value)]),
      ),
    save: (key, _, edited) => put(key, edited),
    getMany: async (keys) =>
      (await values(`select * from records where key in (${keys.map(() => '?').join()})`, ...keys)).length,
    count: async () =>
      (await read("select count(*) as n from records where key >= '0' and key < ':'"))[0]?.['n'] as number,
    query: async (till) => {
      indexed ??= write("create index tills on records(value ->> 'till')");
      await indexed;
      return (await values("select * from records where value ->> 'till' = ? limit ?", till, PAGE)).length;
    },
    putWatched: (key, value) => put(key, value).then(() => get(key)),
    putLive: (key, value) => put(key, value).then(() => scan(PAGE)),
    putKept: (key, value) => write('insert into kept values (?, ?, ?)', key, Date.now(), JSON.stringify(value)),
    history: async (key) => (await values('select * from revisions where key = ? order by at', key)).length,
    getAsOf: async (key, time) =>
      (await values('select value from revisions where key = ? and at <= ? order by at desc limit 1', key, +time))[0],
  };
}
