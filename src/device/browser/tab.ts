import type { ContentEvent } from '../attachments/core/contents.js';
import { CONNECTING, type LinkCommand, type LinkState } from '../core/device-core.js';
import { FORMAT } from '../core/meta.js';
import { LOGGED_OUT, loggedOut, type OpenDevice } from '../device.js';
import { Election } from './election.js';

/** How often a tab checks that the leader runs, and how long it waits for the answer before it steals the lock. */
const PROBE_MS = 1_000;
const SILENCE_MS = 2_000;
/** How often a leader with other tabs reads the storage unasked. A tab may have died between a write and its message. */
const POLL_MS = 10_000;

/** What tabs tell each other. Tabs of different versions meet here, so fields may be added, but not changed. */
interface Message {
  /** `hello`: every tab answers, and the leader checks its connection. `probe`: the leader answers. */
  ask?: 'hello' | 'probe';
  /** The receiver should load what is new in the storage. */
  stored?: true;
  /** The sender leads. */
  link?: LinkState;
  /** With `link`: the sender uploads content. Otherwise each tab that can does so. */
  uploads?: true;
  /** With `link`: the latest format of the storage that the sender can read. Default: 1. */
  format?: number;
  content?: ContentEvent;
  logout?: true;
  /** The application has called `pause`, `resume` or `reconnect`. A paused tab also answers a hello with `pause`. */
  command?: LinkCommand;
}

/** Connects a device to its page, and to the devices of the same name and user in other tabs and workers. */
export class Tab {
  readonly #device: OpenDevice;
  readonly #name: string;
  readonly #election: Election;
  readonly #hasServers: boolean;
  #channel: BroadcastChannel | null = null;
  /** A tab that has heard of no other sends nothing but its hello. */
  #isAlone = true;
  /** The message of this turn, and the link state that was sent last, as JSON. */
  #outgoing: Message | null = null;
  #sentLink = '';
  /** What has arrived since the storage was last read. */
  #incoming: Message = {};
  #isLoading = false;
  /** False once this tab has led during the present outage. */
  #mayTakeOver = true;
  #isActive = false;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(device: OpenDevice, name: string, locks: LockManager | undefined, hasServers: boolean) {
    const { core } = device;
    this.#device = device;
    this.#name = name;
    this.#hasServers = hasServers;
    this.#election = new Election(name, locks, () => {
      const { isLeader } = this.#election;
      this.#sentLink = '';
      if (isLeader) this.#mayTakeOver = false;
      else if (core.closed === null) core.share(CONNECTING);
      core.lead(isLeader);
      this.#watch();
    });
    if (device.content !== null)
      device.content.tell = (content) => this.#channel?.postMessage({ content } satisfies Message);
    const listening = new AbortController();
    const on = (target: EventTarget | undefined, types: string, listener: () => void): void => {
      for (const type of types.split(' ')) target?.addEventListener?.(type, listener, { signal: listening.signal });
    };
    on(globalThis, 'online offline', () => core.wake());
    // A script cannot see a new cookie, but a login takes some input.
    on(globalThis, 'pointerdown keydown', () => core.mayHaveLoggedIn());
    on(globalThis.document, 'visibilitychange', () => isVisible() && this.#greet());
    // A page with a lock or a channel is kept out of the back/forward cache, or dropped from it.
    on(globalThis, 'pagehide', () => this.#stop());
    on(globalThis.document, 'freeze', () => this.#pause());
    on(globalThis, 'pageshow', () => this.#start());
    on(globalThis.document, 'resume', () => this.#start());
    core.subscribe((event) => {
      const { kind } = event;
      if (kind === 'stored') this.#send({ stored: true });
      else if (event.kind === 'command') this.#channel?.postMessage({ command: event.command } satisfies Message);
      else if (kind === 'link' && this.#election.isLeader) this.#send({});
      else if (kind === 'closed') {
        if (core.closed?.message === LOGGED_OUT) this.#channel?.postMessage({ logout: true } satisfies Message);
        listening.abort();
        this.#stop();
      }
    });
    this.#start();
  }

  /** Reads the storage, and has the other tabs do so. */
  reload(): void {
    this.#load({ stored: true });
    this.#send({ stored: true });
  }

  #start(): void {
    if (this.#isActive) return;
    this.#isActive = true;
    if (this.#channel === null && typeof BroadcastChannel === 'function') {
      this.#channel = new BroadcastChannel(this.#name);
      this.#channel.onmessage = ({ data }) => this.#receive(data ?? {});
    }
    this.#device.content?.receive({ kind: 'reload' });
    if (this.#hasServers) this.#election.join();
    this.#greet();
  }

  #pause(): void {
    this.#isActive = false;
    this.#device.content?.standIn(false);
    this.#election.leave();
    this.#watch();
  }

  #stop(): void {
    this.#flush();
    this.#channel?.close();
    this.#channel = null;
    this.#pause();
  }

  /** Catches up with whatever happened while the page was hidden, frozen or cached. */
  #greet(): void {
    this.#device.core.wake();
    this.#load({ stored: true });
    this.#send({ ask: 'hello', stored: true });
    this.#watch();
  }

  #receive(message: Message): void {
    const { ask, link, logout, command, content } = message;
    const { isLeader } = this.#election;
    if (logout) return void this.#device.end(loggedOut(' in another tab')).catch(() => undefined);
    this.#isAlone = false;
    if (content !== undefined) return this.#device.content?.receive(content);
    if (command !== undefined) this.#device.core.command(command, false);
    if (ask !== undefined) this.#sentLink = '';
    if (ask === 'hello') {
      this.#device.core.wake();
      this.#send({ stored: true, ...(this.#device.core.isPaused && { command: 'pause' }) });
    } else if (ask === 'probe' && isLeader) this.#send({});
    if (link !== undefined && !isLeader) {
      this.#device.content?.standIn(this.#isActive && message.uploads !== true);
      this.#mayTakeOver ||= link.link === 'online';
      // The leader may be an old tab whose token has expired, so this tab tries its own token.
      const isRefused = link.link === 'offline' && !/^ERR_(CONN|TIMEOUT)$/.test(link.error?.code ?? '');
      // A leader of an earlier release stays online, but no longer sees the writes in an upgraded storage.
      const isOutdated = (message.format ?? 1) < this.#device.core.meta.format;
      if ((isOutdated || (isRefused && this.#mayTakeOver)) && this.#mayLead) this.#election.join(true);
      else this.#watch();
    }
    this.#load(message);
  }

  /** Shows the leader's link state only with the data that it had stored by then, so that `caughtUp` holds here too. */
  #load(message: Message): void {
    const { core } = this.#device;
    Object.assign(this.#incoming, message);
    if (this.#isLoading) return;
    const { stored, link } = this.#incoming;
    this.#incoming = {};
    if (!stored) {
      if (link && core.closed === null) core.share(link);
      return;
    }
    this.#isLoading = true;
    core.refresh((outcome) => {
      this.#isLoading = false;
      if (core.closed !== null) return;
      if (outcome.ok) {
        if (link !== undefined) core.share(link);
        return this.#load({});
      }
      // The next message tries again.
      this.#incoming.stored = true;
      const { code, message, advice } = outcome.error;
      core.share({ ...CONNECTING, link: 'offline', error: { code, message, advice } });
    });
  }

  #send(message: Message): void {
    if (this.#isAlone && message.ask !== 'hello') return;
    if (this.#outgoing === null) queueMicrotask(() => this.#flush());
    this.#outgoing = { ...this.#outgoing, ...message };
  }

  #flush(): void {
    const message = this.#outgoing;
    const { core } = this.#device;
    this.#outgoing = null;
    if (message === null) return;
    const link = this.#election.isLeader && core.closed === null ? core.linkState : undefined;
    if (link !== undefined && JSON.stringify(link) !== this.#sentLink) {
      this.#sentLink = JSON.stringify(link);
      message.link = link;
      message.format = FORMAT;
      if (this.#device.content !== null) message.uploads = true;
    }
    if (Object.keys(message).length > 0) this.#channel?.postMessage(message);
  }

  /** A hidden tab leaves the lock alone, unless writes are waiting. */
  get #mayLead(): boolean {
    return this.#isActive && this.#hasServers && (isVisible() || this.#device.core.pending.count > 0);
  }

  /** Starts the wait for the next probe or poll again. */
  #watch(): void {
    const after = (ms: number, run: () => void): void => {
      this.#timer = setTimeout(run, ms);
    };
    clearTimeout(this.#timer);
    if (!this.#isActive || this.#channel === null) return;
    const { isLeader } = this.#election;
    after(isLeader ? POLL_MS : PROBE_MS, () => {
      if (isLeader && !this.#isAlone) this.#load({ stored: true });
      if (isLeader || !this.#mayLead) return this.#watch();
      this.#channel?.postMessage({ ask: 'probe' } satisfies Message);
      after(SILENCE_MS, () => this.#election.join(true));
    });
  }
}

/** A worker, or a platform without pages, counts as visible. */
function isVisible(): boolean {
  return globalThis.document?.visibilityState !== 'hidden';
}
