import type { KvOperation } from '../../kv/machine/kv-operation.js';

/** The headers of an HTTP request, with names in lower case. */
export type RequestHeaders = Readonly<Record<string, string | readonly string[] | undefined>>;

/** What a device or an HTTP client presents. None of it is verified. */
export interface Credentials {
  /** The user that a device names, also for its attachments; undefined for any other HTTP request. */
  readonly user: string | undefined;
  /** The device's token, or the bearer token of a request. */
  readonly token: string | undefined;
  readonly headers: RequestHeaders;
}

/** An authenticated user and their permissions. */
export interface DevicePermissions {
  /** A device that names another user is refused. */
  readonly user: string;
  /** The key prefixes that the user may read. The empty string covers all keys. Default: none. */
  readonly read?: readonly string[];
  /** The key prefixes that the user may write and read. Default: none. */
  readonly write?: readonly string[];
  /** When the device must authenticate again, in milliseconds since 1970. Default: when it reconnects. */
  readonly expiresAt?: number | null;
  /** Passed on to `validate`. */
  readonly claims?: Readonly<Record<string, unknown>>;
}

/** A stored value in three forms. */
export interface DecodedValue {
  readonly bytes: Uint8Array;
  /** Undefined if the bytes are not UTF-8. */
  readonly text: string | undefined;
  /** Undefined if the text is not JSON, or has more than 1,000 levels. */
  // biome-ignore lint/suspicious/noExplicitAny: as JSON.parse
  readonly json: any;
}

/** One operation of a write. */
export interface ProposedChange {
  readonly key: string;
  /** `dismiss` removes a conflict of the key from the list, and leaves its value unchanged. */
  readonly kind: Exclude<KvOperation['kind'], 'total'> | 'dismiss';
  /** The value of a put, putIfAbsent or merge, or the bytes of an append. */
  readonly value: DecodedValue | undefined;
  /** The amount of an increment. */
  readonly by: number | undefined;
  /** The member of a setAdd or setRemove. */
  readonly member: string | undefined;
  /** The procedure of a merge, as `name@version`. */
  readonly procedure: string | undefined;
  readonly ttlMs: number | undefined;
  /** The key's value at this replica before the write; undefined if it is absent. */
  readonly current: DecodedValue | undefined;
  /** The value that the operation makes of `current`, such as the patched record; undefined if the key would be absent. */
  readonly result: DecodedValue | undefined;
}

/** A write or batch that the permissions allow. It is accepted or refused as a whole. */
export interface ProposedWrite {
  readonly user: string;
  readonly claims: Readonly<Record<string, unknown>>;
  readonly changes: readonly ProposedChange[];
  /** Reads any key at this replica, regardless of the user's permissions. */
  get(key: string): DecodedValue | undefined;
}

/**
 * Returns a reason or false to refuse the write, and nothing or true to accept it. If it throws, the write is refused.
 * If it throws an error whose `retry` is true, or times out, the device sends the write again later.
 */
// biome-ignore lint/suspicious/noConfusingVoidType: a hook may end without a return statement
export type ValidateWrite = (write: ProposedWrite) => string | boolean | void | Promise<string | boolean | void>;

/** How JSON Web Tokens are verified. Exactly one of `secret`, `publicKey` and `jwksUrl` is required. */
export interface JwtOptions {
  /** The shared secret for HS256, HS384 and HS512, of at least 32 bytes. */
  readonly secret?: string | Uint8Array | undefined;
  /** A public key or certificate in PEM form, or the path of a file with one, or with a JWK or a JWK set. */
  readonly publicKey?: string | undefined;
  /** The HTTPS address of the issuer's JWK set, or of its certificates by key ID. */
  readonly jwksUrl?: string | undefined;
  /** The required `iss` claim. Default: any. */
  readonly issuer?: string | undefined;
  /** The required `aud` claim, or several of which a token must name one. Default: only tokens without an audience are accepted. */
  readonly audience?: string | readonly string[] | undefined;
  /** How far the issuer's clock may differ. Default: 30,000. */
  readonly clockToleranceMs?: number | undefined;
  /** Templates of the prefixes that a user may read, such as `shop/{shops}/` with a claim; `*` for all. */
  readonly read?: readonly string[] | undefined;
  /** Templates of the prefixes that a user may write and read, such as `user/{sub}/`. */
  readonly write?: readonly string[] | undefined;
}

/** Who may use a web endpoint. Without `jwt`, `authorize` or `open`, only this machine may, with all permissions. */
export interface WebAccessOptions {
  readonly jwt?: JwtOptions | undefined;
  /** Authenticates a connection or request, instead of `jwt`. Returns null to refuse it. */
  readonly authorize?:
    | ((
        credentials: Credentials,
      ) => DevicePermissions | null | undefined | Promise<DevicePermissions | null | undefined>)
    | undefined;
  /** True to let everyone who can connect read and write all keys, without authentication. */
  readonly open?: boolean | undefined;
  readonly validate?: ValidateWrite | undefined;
  /** The time limit of `authorize` and `validate`. Default: 5,000. */
  readonly hookTimeoutMs?: number | undefined;
  /**
   * The origins of the pages that may connect, such as `https://app.example` or `https://*.example`; `*` for all. The
   * endpoint's own origin is always allowed. Default: pages on localhost.
   */
  readonly origins?: readonly string[] | undefined;
  /** The host names under which the endpoint is reached, besides localhost and its IP address; `*` for all. */
  readonly hosts?: readonly string[] | undefined;
  /** False to refuse the writes that devices send again after the cluster was restored. Default: true. */
  readonly resend?: boolean | undefined;
  /**
   * True if a device that has seen writes which no replica has takes the server's state at once; false if it waits for
   * them first. Default: at once only in development, after all replicas have restarted empty.
   */
  readonly rewind?: boolean | undefined;
  /** The most connected devices. Default: 20,000. */
  readonly devicesMax?: number | undefined;
}

/** The options of `serveDevices`. */
export interface ServeDevicesOptions extends WebAccessOptions {
  /** The prefix of the paths `/device`, `/keys` and `/attachments`, such as `/sync`. Default: none. */
  readonly path?: string | undefined;
}

/** The option `web` of `openReplica`. */
export interface WebOptions extends WebAccessOptions {
  /** A port on localhost, or `host:port`. Port 0 picks a free one. */
  readonly listen: number | string;
  /**
   * True to accept replicas and clients at this port too, so that they can use a `wss://` address. Requires the replica's
   * `tls` and `listen`. Without `jwt`, `authorize` or `open`, the port serves nothing else. Default: false.
   */
  readonly links?: boolean | undefined;
  /** Serves HTTPS with this certificate chain and key, as file paths or PEM strings. Default: HTTP. */
  readonly tls?: { readonly cert: string; readonly key: string } | undefined;
}

/** A server of `node:http` or `node:https`. */
export interface HttpServer {
  readonly listening: boolean;
  address(): unknown;
}

/** Serves devices on a program's HTTP server. */
export interface DeviceServer {
  /** The number of connected devices. */
  readonly connected: number;
  /**
   * Ends the connections of a user's devices, which then authenticate again, and the user's authorizations that are in
   * progress. Call it when permissions change.
   */
  disconnect(user: string): void;
  /**
   * Ends all connections, and leaves the HTTP server to the program. Closing the replica does so too. Closing the HTTP
   * server also ends the connections.
   */
  close(): void;
}
