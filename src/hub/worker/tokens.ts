import { createHash, createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import type { Engine, Site } from '../engine.js';

/*
 * A token has its generation, random bytes, and a MAC of both and of its site's name. The MAC's key is in the engine, so
 * a hub that is restored from a backup recognizes the tokens that it has issued since.
 */

const PREFIX = 'site_';
const GENERATION_BYTES = 6;
const RANDOM_BYTES = 26;
const MAC_BYTES = 16;

/** Returns a token for a site. `key` is from `Engine.tokenKey`. */
export function newToken(key: string, site: string, generation: number): string {
  const body = randomBytes(GENERATION_BYTES + RANDOM_BYTES);
  body.writeUIntBE(generation, 0, GENERATION_BYTES);
  return PREFIX + Buffer.concat([body, macOf(key, site, body)]).toString('base64url');
}

/** The engine stores only this hash, so the readers of its sites cannot impersonate one. */
export function hashOfToken(token: string): string {
  return createHash('sha256').update(token).digest('hex');
}

/** The generation for a change of a site's token. It is the time, so that it also exceeds those that a restore has lost. */
export function nextGeneration(site: Site | null, now: number): number {
  return Math.max(now, (site?.tokenGeneration ?? 0) + 1);
}

/** Registers a token that was issued after the one that the site has. False if it is no such token. */
export async function adoptSuccessor(engine: Engine, site: Site, token: string): Promise<boolean> {
  const bytes = Buffer.from(token.slice(PREFIX.length), 'base64url');
  if (bytes.length !== GENERATION_BYTES + RANDOM_BYTES + MAC_BYTES || PREFIX + bytes.toString('base64url') !== token)
    return false;
  const tokenGeneration = bytes.readUIntBE(0, GENERATION_BYTES);
  if (tokenGeneration <= site.tokenGeneration) return false;
  const mac = macOf(await engine.tokenKey(), site.name, bytes.subarray(0, -MAC_BYTES));
  if (!timingSafeEqual(mac, bytes.subarray(-MAC_BYTES))) return false;

  await engine.register(site.name, { ...site, tokenHash: hashOfToken(token), tokenGeneration });
  if (site.authority === null) await dropRecords(engine, site);
  return true;
}

/** Without a CA the hub cannot verify records, so a thief of the token may have planted some. The members send theirs again. */
export async function dropRecords(engine: Engine, { name, revocations }: Site): Promise<void> {
  if (revocations != null) await engine.saveRevocations(name, { ...revocations, records: [] });
}

function macOf(key: string, site: string, body: Uint8Array): Buffer {
  return createHmac('sha256', key).update(body).update(site).digest().subarray(0, MAC_BYTES);
}
