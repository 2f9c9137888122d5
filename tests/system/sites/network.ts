import { execFileSync, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { execa } from 'execa';
import { onTestFinished } from 'vitest';
import { CLI } from '../../support/barista.js';
import { hasTool } from '../../support/tools.js';

/*
 * Machines for tests: each has its own network namespace and its own folder. Every interface is created inside these
 * namespaces, so no packet reaches the network of the machine that runs the tests.
 */

const probe = 'ip link add name one type veth peer name other && nft add table ip probe';
export const hasNetworks =
  process.platform === 'linux' &&
  hasTool(
    spawnSync('unshare', ['--net', 'sh', '-c', probe]).status === 0,
    'permission to create network namespaces, and: apt install iproute2 nftables',
  );

const CLEAN = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('BARISTA_')));

export class Machine {
  #ports = 0;
  #children = new Set();

  /** `cli` is the program that its command `barista` runs. */
  static async start(cli = CLI) {
    // The namespace lasts until `cat` exits, which it also does if the test's process dies.
    const holder = execa('unshare', ['--net', 'sh', '-c', 'echo; exec cat'], { reject: false });
    await once(holder.stdout, 'data');
    return new Machine(holder, cli);
  }

  constructor(holder, cli) {
    this.pid = holder.pid;
    this.folder = mkdtempSync(join(tmpdir(), 'barista-site-'));
    mkdirSync(join(this.folder, 'bin'));
    writeFileSync(join(this.folder, 'bin/barista'), `#!/bin/sh\nexec node '${cli}' "$@"\n`, { mode: 0o755 });
    this.configure('ip link set lo up');
    onTestFinished(async () => {
      await this.powerOff();
      holder.stdin.end();
      await holder;
      rmSync(this.folder, { recursive: true, force: true });
    });
  }

  configure(commands) {
    execFileSync('nsenter', [`--target=${this.pid}`, '--net', 'sh', '-euc', commands]);
  }

  /** Creates a switch on this machine. With an address, the machine is attached to it. */
  addSwitch(name, cidr = null) {
    this.configure(`ip link add name ${name} type bridge mcast_snooping 0; ip link set ${name} up`);
    if (cidr !== null) this.configure(`ip address add ${cidr} dev ${name}`);
  }

  /** Plugs a new interface of `machine` into a switch on this machine. Returns the name of the switch's port. */
  plug(machine, switchName, cidr, { device = 'eth0', gateway = null } = {}) {
    const port = `port${this.#ports++}`;
    this.configure(`ip link add name ${port} type veth peer name ${device} netns ${machine.pid}
      ip link set ${port} master ${switchName} up`);
    machine.setAddress(cidr, { device, gateway });
    return port;
  }

  setAddress(cidr, { device = 'eth0', gateway = null } = {}) {
    // A DHCP client announces its new address by ARP.
    this.configure(`ip link set ${device} down; ip address flush dev ${device}
      echo 1 > /proc/sys/net/ipv4/conf/${device}/arp_notify
      ip address add ${cidr} dev ${device}; ip link set ${device} up`);
    if (gateway !== null) this.configure(`ip route replace default via ${gateway}`);
  }

  /** Starts a shell command in the machine's folder. */
  spawn(command, env = {}) {
    const child = execa('nsenter', [`--target=${this.pid}`, '--net', 'bash', '--norc', '-euc', command], {
      cwd: this.folder,
      env: { ...CLEAN, PATH: `${join(this.folder, 'bin')}:${process.env.PATH}`, ...env },
      extendEnv: false,
      reject: false,
      all: true,
    });
    this.#children.add(child);
    void child.then(() => this.#children.delete(child));
    return child;
  }

  /** Runs a shell command, which must succeed, and returns its output. */
  async run(command, env) {
    const { exitCode, stdout, all } = await this.spawn(command, env);
    if (exitCode !== 0) throw new Error(`${command} exited with ${exitCode}:\n${all}`);
    return stdout;
  }

  /** Starts a server, and waits until it listens. `log` returns what it has logged. */
  async serve(command, env) {
    const child = this.spawn(`exec ${command}`, env);
    let log = '';
    child.stderr.on('data', (text) => (log += text));
    const [line] = await Promise.race([once(createInterface(child.stdout), 'line'), child.then(() => ['{}'])]);
    const { event, port } = JSON.parse(line);
    if (event !== 'listening') throw new Error(`${command} did not start: ${line}\n${log}`);
    return { child, port, log: () => log };
  }

  async powerOff() {
    for (const child of this.#children) child.kill('SIGKILL');
    await Promise.all(this.#children);
  }

  /** Copies files of this machine to the same paths on another. */
  copyTo(other, ...paths) {
    for (const path of paths) {
      mkdirSync(dirname(join(other.folder, path)), { recursive: true });
      copyFileSync(join(this.folder, path), join(other.folder, path));
    }
  }
}
