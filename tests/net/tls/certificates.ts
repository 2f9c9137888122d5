import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { type Holder, type Issued, issue } from '../../../src/net/tls/issue.js';

const DAY_MS = 24 * 3_600_000;

/** A folder that is removed after the test. */
export function freshFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'barista-tls-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

export const keyText = ({ key }: Issued): string => key.export({ type: 'pkcs8', format: 'pem' }).toString();

/** A CA, and the options for the certificates that it issues, as PEM. */
export class TestAuthority {
  readonly issued: Issued;

  constructor(
    readonly cluster = 'shop',
    name = 'shop authority',
  ) {
    this.issued = issue(cluster, { kind: 'authority', name }, Date.now() + 10 * DAY_MS, null);
  }

  get ca(): string {
    return this.issued.certificate.toString();
  }

  issue(kind: Holder['kind'], name: string, until = Date.now() + DAY_MS, cluster = this.cluster): Issued {
    return issue(cluster, { kind, name }, until, this.issued);
  }

  options(kind: Holder['kind'], name: string, until?: number, cluster?: string) {
    const issued = this.issue(kind, name, until, cluster);
    return { cert: issued.certificate.toString(), key: keyText(issued), ca: this.ca };
  }

  /** Writes what it issues to NAME.crt and NAME.key of the folder. */
  write(folder: string, kind: 'replica' | 'user', name: string): void {
    const { cert, key, ca } = this.options(kind, name);
    writeFileSync(join(folder, `${name}.crt`), cert);
    writeFileSync(join(folder, `${name}.key`), key);
    writeFileSync(join(folder, 'ca.crt'), ca);
  }
}
