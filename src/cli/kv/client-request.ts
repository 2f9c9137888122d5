import type { Address } from '../../base/address.js';
import type { WriteGoal } from '../../client/wait-for-write.js';
import type { EntryForm } from '../../formats/entry-reader.js';
import type { WrittenForm } from '../../formats/entry-text.js';
import type { AcceptStamp } from '../../kv/core/write.js';
import type { ClientTlsOptions } from '../../net/tls/options.js';
import type { Peer } from '../option-values.js';
import type { Mode } from '../sql/modes.js';

/** The source of a value. Standard input can have any bytes. */
export type ValueOrigin = { readonly kind: 'word'; readonly text: string } | { readonly kind: 'standard-input' };

/** The rights that a command names. The empty prefix is that of all keys. */
export interface GrantWords {
  readonly read?: readonly string[] | undefined;
  readonly write?: readonly string[] | undefined;
  readonly replicate?: boolean | undefined;
  readonly admin?: boolean | undefined;
  readonly readDatabase?: readonly string[] | undefined;
  readonly writeDatabase?: readonly string[] | undefined;
  readonly readTree?: readonly string[] | undefined;
  readonly writeTree?: readonly string[] | undefined;
}

/** A change of rights, which the authority signs. */
interface Signed {
  /** The folder with the key of the authority. */
  readonly authority: string;
  readonly note: string | null;
}

/** Reads or changes the tree of a group. */
export interface TreeTask {
  readonly kind: 'tree';
  readonly deed: 'create' | 'set' | 'get' | 'list' | 'remove' | 'watch';
  readonly path: string;
  readonly value: ValueOrigin | null;
  readonly isNumbered: boolean;
  /** True for a node that is there while the command runs. */
  readonly isEphemeral: boolean;
  /** A command for the shell, during which the node is there; null: none. */
  readonly whileRuns: string | null;
  /** The version that the node must have; null: any. */
  readonly version: number | null;
  /** True to read what the replica that is asked has. */
  readonly isHere: boolean;
  readonly json: boolean;
}

/** Reads or changes the keys of a group. `path` is a key or a prefix. */
export interface GroupKeysTask extends Pick<TreeTask, 'path' | 'value' | 'version' | 'isHere' | 'json'> {
  readonly kind: 'group-keys';
  readonly deed: 'put' | 'get' | 'list' | 'delete' | 'watch';
  /** Null: the key does not expire. */
  readonly ttlMs: number | null;
  readonly hasValues: boolean;
}

/** Carries out SQL. */
export interface SqlTask {
  readonly kind: 'sql';
  readonly database: string;
  /** The file with the statements, `-` for standard input; null: none is named. */
  readonly path: string | null;
  /** The texts of the command line; null: the statements come from elsewhere. */
  readonly statements: readonly string[] | null;
  readonly mode: Mode;
}

/** The task of a command that speaks to replicas. */
export type ClientTask =
  | {
      readonly kind: 'put';
      readonly key: string;
      readonly value: ValueOrigin;
      readonly ifAbsent: boolean;
      /** The time to live; null: the value stays. */
      readonly ttlMs: number | null;
    }
  | { readonly kind: 'increment'; readonly key: string; readonly by: number }
  | { readonly kind: 'append'; readonly key: string; readonly value: ValueOrigin }
  | {
      readonly kind: 'merge';
      readonly key: string;
      readonly value: ValueOrigin;
      /** `name@version`. */
      readonly procedure: string;
      /** The value that the merge expects; null: nothing in particular. */
      readonly expects: { readonly kind: 'value'; readonly text: string } | { readonly kind: 'absent' } | null;
      /** Other keys whose values the procedure gets. */
      readonly reads: readonly string[];
    }
  | { readonly kind: 'add-to-set'; readonly key: string; readonly member: string }
  | { readonly kind: 'remove-from-set'; readonly key: string; readonly member: string }
  /** A batch. Without operations they are the lines of standard input. */
  | { readonly kind: 'batch'; readonly operations: readonly string[] }
  | { readonly kind: 'get'; readonly key: string; readonly form: 'text' | 'raw' | 'json' }
  | { readonly kind: 'keys'; readonly prefix: string; readonly json: boolean }
  | { readonly kind: 'delete'; readonly key: string }
  /** A watch. `from` is `now`, `start`, or a cursor. */
  | { readonly kind: 'watch'; readonly prefix: string; readonly from: string; readonly json: boolean }
  | { readonly kind: 'history'; readonly key: string; readonly json: boolean }
  | { readonly kind: 'restore' | 'dismiss'; readonly key: string; readonly stamp: AcceptStamp }
  /** Conflicts. `since` is `start`, `now`, a stamp as text, or a cursor. */
  | { readonly kind: 'conflicts'; readonly prefix: string; readonly since: string; readonly json: boolean }
  | { readonly kind: 'status'; readonly json: boolean }
  | { readonly kind: 'verify'; readonly json: boolean; readonly patienceMs: number }
  | { readonly kind: 'link'; readonly peer: Peer }
  | { readonly kind: 'unlink'; readonly peer: string }
  | { readonly kind: 'retire'; readonly id: string }
  | { readonly kind: 'compact' }
  /** A list of the rights of one name, or of all (null). With `authority`, the command shows a certificate of its own. */
  | {
      readonly kind: 'user';
      readonly deed: 'list';
      readonly name: string | null;
      readonly authority: string | null;
      readonly json: boolean;
    }
  | { readonly kind: 'user'; readonly deed: 'reissue'; readonly name: string | null; readonly authority: string }
  | ({ readonly kind: 'user'; readonly deed: 'remove'; readonly name: string } & Signed)
  | ({
      readonly kind: 'user';
      readonly deed: 'add' | 'change';
      readonly name: string;
      /** Null: the rights stay. */
      readonly grants: GrantWords | null;
      /** For how many milliseconds the rights hold; null: until they are changed. */
      readonly forMs: number | null;
      readonly newToken: boolean;
    } & Signed)
  /** Limits the keys that a replica may write, by their prefixes. */
  | ({ readonly kind: 'limit'; readonly replica: string; readonly prefixes: readonly string[] } & Signed)
  /** Founds a group of the replicas, shows it, or changes its members: `member` is an address to add, or an id. */
  | {
      readonly kind: 'group';
      readonly deed: 'init' | 'status' | 'add' | 'remove' | 'replace' | 'move-leader' | 'rescue';
      readonly member: string | null;
      readonly by: Address | null;
      readonly part: 'voter' | 'witness';
      /** True if a rescue is to be done, and not only described. */
      readonly isSure: boolean;
      readonly json: boolean;
    }
  /** Operates the PostgreSQL of a group. `member` is the id of a replica. */
  | {
      readonly kind: 'postgres';
      readonly action: 'switchover' | 'pause' | 'resume' | 'restart' | 'adopt';
      readonly member: string | null;
      /** True if an adoption is to be done, and not only described. */
      readonly isSure: boolean;
    }
  | TreeTask
  | GroupKeysTask
  | SqlTask
  | { readonly kind: 'store'; readonly json: boolean }
  | { readonly kind: 'log' }
  | ({
      readonly kind: 'dump';
      /** The file to write; null: standard output. */
      readonly path: string | null;
      readonly prefix: string;
      /** Limits the dump to keys after this one; null: it begins with the first. */
      readonly after: string | null;
    } & WrittenForm)
  | ({
      readonly kind: 'load';
      /** The file to read; null: standard input. */
      readonly path: string | null;
      /** True to keep the values that keys already have. */
      readonly ifAbsent: boolean;
      /** The first line to load; null: the first in the file. */
      readonly fromLine: number | null;
    } & EntryForm)
  /**
   * An export. `since` is a bundle or a vector; null: no write is left out. With a passphrase the bundle is encrypted;
   * null: it is not.
   */
  | {
      readonly kind: 'export';
      readonly path: string;
      readonly since: string | null;
      readonly writing: BundleWritingWords;
    }
  | { readonly kind: 'import'; readonly path: string; readonly reading: BundleReadingWords }
  /** A backup. `path` is the file to write, or a folder; `keep` is the number of backups that stay there, null: all. */
  | {
      readonly kind: 'backup';
      readonly path: string;
      readonly keep: number | null;
      readonly isStoreOnly: boolean;
      readonly writing: BundleWritingWords;
    }
  /** Checks a backup, and connects to no replica. */
  | { readonly kind: 'verify-backup'; readonly path: string; readonly reading: BundleReadingWords }
  /** Makes a data directory of a backup, and speaks to no replica. */
  | {
      readonly kind: 'restore-data';
      readonly path: string;
      readonly dataDir: string;
      /** The id of the replica; null: that of the one which made the backup. */
      readonly id: string | null;
      readonly isStoreOnly: boolean;
      readonly reading: BundleReadingWords;
    };

/** The options of a command that writes a bundle: files with a passphrase, and with the certificate of the signer. */
export interface BundleWritingWords {
  readonly encrypt?: string;
  readonly sign?: string;
}

/** The options of a command that reads one. */
export interface BundleReadingWords {
  readonly decrypt?: string;
  /** The holders of certificates whose signature is taken; `any` stands for all of the cluster. */
  readonly signedBy?: readonly string[];
  /** The file of the authority that issued them. */
  readonly signedCa?: string;
}

/** The request of a command that speaks to running replicas. */
export interface ClientRequest {
  /** The addresses, in the order in which to try them: at least one, unless the task speaks to no replica. */
  readonly at: readonly Address[];
  /** Milliseconds that one answer may take. */
  readonly timeoutMs: number;
  /** The certificates, or a token, for replicas that speak TLS; null: plain text. */
  readonly tls: ClientTlsOptions | null;
  /** Says how far a write must have spread before the command ends; null: it must be accepted. */
  readonly goal: WriteGoal | null;
  readonly task: ClientTask;
}
