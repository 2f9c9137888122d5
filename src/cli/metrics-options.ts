import { Option } from 'commander';

export function metricsTokenOption(): Option {
  return new Option(
    '--metrics-token-file <file>',
    'a file with the bearer token that other machines must send to --metrics-port',
  );
}

/** Reads the token; undefined if there is no file. */
export async function metricsTokenIn(file: string | undefined): Promise<string | undefined> {
  return file === undefined ? undefined : (await import('./admin/secret-file.js')).secretIn(file, 'token');
}
