import { json, openDevice } from 'barista/device';
import { sqliteStorage } from 'barista/react-native';
import { openDatabaseAsync } from 'expo-sqlite';

export interface Job {
  readonly title?: string;
  readonly isDone: boolean;
}

export type Van = Awaited<ReturnType<typeof openVan>>;

/** Opens the device of a user, in a database of its own. */
export async function openVan(user: string, server: string) {
  const database = await openDatabaseAsync(`jobs-${user}.db`);
  const storage = sqliteStorage(database);
  const device = await openDevice({ name: 'jobs', user, servers: [server], follow: ['job/'], storage });
  const jobs = device.collection('job/', json<Job>());
  // Change the version with the function. Without one, the index is built again at each start.
  jobs.index('done', (job) => job.isDone, { version: 1 });
  const close = async () => {
    await device.close();
    await database.closeAsync();
  };
  return { device, jobs, close };
}
