import { Option } from 'commander';
import { BaristaError } from '../../base/errors.js';
import type { HubOptions } from '../../hub/site/options.js';
import { RepeatedOption } from '../option-values.js';

/** The options of `barista server` that connect it to a hub. */
export interface SiteFlags {
  readonly hub: readonly string[];
  readonly hubTokenFile?: string;
  readonly hubCa?: string;
}

export function hubOption(): Option {
  const description =
    "send the cluster's changes to a hub, and apply its feeds; its workers as HOST:PORT or wss:// URLs, separated by commas";
  return new RepeatedOption('--hub <workers>', description)
    .argParser((text, before: readonly string[]) => [...before, ...text.split(',').map((word) => word.trim())])
    .default([], 'none');
}

export function hubTokenOption(): Option {
  return new Option(
    '--hub-token-file <file>',
    "the site's token from `barista hub add` (default: identify it by --tls-cert)",
  );
}

export function hubCaOption(): Option {
  return new Option('--hub-ca <file>', "the CA of the workers' certificates (default: the system's CAs)");
}

/** Returns the hub that the options name; undefined if they name none. */
export async function hubOf({ hub: workers, hubTokenFile, hubCa: ca }: SiteFlags): Promise<HubOptions | undefined> {
  if (workers.length === 0) {
    if (hubTokenFile === undefined && ca === undefined) return undefined;
    throw new BaristaError('ERR_OPTION', '--hub-token-file and --hub-ca require --hub');
  }
  const { secretIn } = await import('../admin/secret-file.js');
  return { workers, token: hubTokenFile === undefined ? undefined : secretIn(hubTokenFile, 'token'), ca };
}
