import { createHash } from 'node:crypto';
import { BlockList, isIP } from 'node:net';
import type { AccessSummary } from '../failover/record.js';
import { type AccessRule, SAFE_METHODS } from './access-rules.js';

/** A row of `pg_hba_file_rules`, with the connections that it matches. */
export interface MatchingRule extends AccessRule {
  readonly databases: readonly string[];
  readonly users: readonly string[];
  readonly address: string | null;
  readonly netmask: string | null;
  readonly options: readonly string[] | null;
}

/** How clients reach a member's server. */
export interface Exposure {
  /** True if the member has certificates, so that no rule admits a client without credentials. */
  readonly isSecure: boolean;
  readonly hasDirectClients: boolean;
}

export interface AccessAudit extends AccessSummary {
  /** The rules that admit a superuser without credentials, although other rules ask for some. */
  readonly loopholes: readonly MatchingRule[];
}

/** The options that hold secrets, which a digest would expose to guessing. */
const SECRET = /^(?:ldapbindpasswd|radiussecrets)=/;

/** Summarizes the user's valid rules. A `trust` rule that names an ordinary role is taken to be deliberate. */
export function auditRules(rules: readonly MatchingRule[], { isSecure, hasDirectClients }: Exposure): AccessAudit {
  const meanings = rules.map(({ type, databases, users, address, netmask, method, options }) => [
    [type, databases, users, address, netmask, method],
    options?.filter((option) => !SECRET.test(option)),
  ]);
  const digest = createHash('sha256').update(JSON.stringify(meanings)).digest('hex').slice(0, 16);
  const applied = rules.filter(({ type }) => type === 'local' || (hasDirectClients && !isSecure));
  const open = applied.filter(
    (rule, at) => !SAFE_METHODS.includes(rule.method ?? '') && isReached(rule, applied.slice(0, at)),
  );
  // With certificates, some roles may have passwords while `trust` admits the holders of a certificate.
  const asking = isSecure ? applied.filter(({ users }) => users.includes('all')) : rules;
  const asks = asking.some(({ method }) => method !== 'reject' && SAFE_METHODS.includes(method ?? ''));
  const isOpen = open.some(({ type, databases }) => type === 'local' && databases.includes('all'));
  return { digest, isOpen, loopholes: asks ? open : [] };
}

/** True if the rule decides some login of `postgres`, or of any role, that no earlier rule has decided. */
function isReached(rule: MatchingRule, earlier: readonly MatchingRule[]): boolean {
  const before = earlier.filter((other) => coversAddresses(other, rule));
  // The database `all` does not match replication connections.
  const isDecided = (database: string, user: string): boolean =>
    before.some(
      ({ databases, users }) =>
        (databases.includes(database) || (database !== 'replication' && databases.includes('all'))) &&
        (users.includes(user) || users.includes('all')),
    );
  const users = rule.users.filter((user) => user === 'all' || user === 'postgres');
  return users.some((user) => rule.databases.some((database) => !isDecided(database, user)));
}

function coversAddresses(wide: MatchingRule, narrow: MatchingRule): boolean {
  if (wide.type !== narrow.type && (wide.type !== 'host' || narrow.type === 'local')) return false;
  if (wide.address === 'all' || (wide.address === narrow.address && wide.netmask === narrow.netmask)) return true;
  const [outer, inner] = [wide.address ?? '', narrow.address ?? ''];
  if (outer === 'samehost' || outer === 'samenet') return inner === '127.0.0.1' || inner === '::1';
  if (isIP(outer) === 0 || isIP(outer) !== isIP(inner) || prefixOf(wide) > prefixOf(narrow)) return false;
  const family = isIP(outer) === 4 ? 'ipv4' : 'ipv6';
  const subnet = new BlockList();
  subnet.addSubnet(outer, prefixOf(wide), family);
  return subnet.check(inner, family);
}

/** The number of bits in the rule's netmask. */
function prefixOf({ netmask }: MatchingRule): number {
  const radix = netmask?.includes(':') === true ? 16 : 10;
  const bits = (netmask?.match(/\w+/g) ?? []).map((part) => Number.parseInt(part, radix).toString(2));
  return bits.join('').replaceAll('0', '').length;
}
