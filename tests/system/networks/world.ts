import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { chmodSync, cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished } from 'vitest';
import { PostgresServer, sql } from '../../hub/postgres-server.js';
import { pageOf } from '../../support/as-printed.js';
import { hasTool } from '../../support/tools.js';
import { hasNetworks, Machine } from '../sites/network.js';

/*
 * A till, its router and an office, each in its own network namespace. The till is behind NAT, on Wi-Fi or on a SIM, and the
 * router drops connections to it. The addresses are those reserved for documentation, and exist only in these namespaces.
 */

export const OFFICE = '198.51.100.10';
export const PATIENCE = { timeout: 200_000, interval: 250 };
export const AT_DEPOT = '--at 127.0.0.1:7070 --tls-cert certs/replica-depot.crt';
export const AT_TILL = '--at 127.0.0.1:7071 --tls-cert certs/replica-till.crt';

const PATH = `${process.env.PATH}:/usr/sbin:/sbin`;
const STREAM_MODULE = '/usr/lib/nginx/modules/ngx_stream_module.so';
const PROGRAM = fileURLToPath(new URL('program.mjs', import.meta.url));
const NO_PROXIES = { https_proxy: '', HTTPS_PROXY: '', no_proxy: '', NO_PROXY: '' };

export const hasWorld =
  hasNetworks &&
  hasTool(
    existsSync(STREAM_MODULE) &&
      spawnSync('sh', ['-c', 'type squid && type tinyproxy && type sysctl'], { env: { PATH } }).status === 0,
    'apt install squid tinyproxy-bin nginx libnginx-mod-stream procps',
  );

/** The block of the page "Networks" that contains `text`. */
export function printed(text) {
  const blocks = [...pageOf('operate/networks.md').matchAll(/^```\w+\n(.*?)^```$/gms)].map(([, block]) => block);
  return blocks.find((block) => block.includes(text)).trim();
}

/** Starts a machine that has its own files for resolving names. */
async function machine(hosts, cli) {
  const started = await Machine.start(cli);
  const write = (name, text) => writeFileSync(join(started.folder, name), text);
  const files = { hosts: `127.0.0.1 localhost\n${hosts}`, 'resolv.conf': '', 'nsswitch.conf': 'hosts: files dns\n' };
  for (const [name, text] of Object.entries(files)) write(name, text);
  const mounts = Object.keys(files).map((name) => `mount --bind ${name} /etc/${name}`);
  const spawn = started.spawn.bind(started);
  return Object.assign(started, {
    write,
    read: (name) => readFileSync(join(started.folder, name), 'utf8'),
    spawn: (command, env) =>
      spawn(`PATH=$PATH:/usr/sbin:/sbin exec unshare --mount bash --norc -euc "$SCRIPT"`, {
        ...NO_PROXIES,
        ...started.env,
        ...env,
        SCRIPT: [...mounts, command].join('\n'),
      }),
  });
}

export class World {
  /** `tillCli` and `officeCli` are programs of other releases. */
  static async start({ tillCli, officeCli } = {}) {
    const world = new World();
    const names = `${OFFICE} depot.example.com\n192.168.1.1 proxy.example.com\n`;
    const [router, office, till] = await Promise.all([
      machine(names),
      machine(names, officeCli),
      machine(names, tillCli),
    ]);
    Object.assign(world, { router, office, till });
    router.addSwitch('wan', '198.51.100.1/24');
    router.addSwitch('wifi', '192.168.1.1/24');
    router.addSwitch('sim', '10.64.0.1/24');
    router.plug(office, 'wan', `${OFFICE}/24`, { gateway: '198.51.100.1' });
    router.plug(till, 'wifi', '192.168.1.7/24', { gateway: '192.168.1.1' });
    router.plug(till, 'sim', '10.64.0.7/24', { device: 'eth1' });
    router.configure(`echo 1 > /proc/sys/net/ipv4/ip_forward
      nft 'add table ip site
        add counter ip site opened
        add chain ip site nat { type nat hook postrouting priority 100; }
        add rule ip site nat tcp dport { 7070, 7080, 443 } counter name opened
        add rule ip site nat oifname wan masquerade
        add chain ip site pass { type filter hook forward priority 0; }
        add rule ip site pass iifname wan ct state new drop'`);
    await office.run('barista certs init certs --replicas depot,till --users alice');
    cpSync(join(office.folder, 'certs'), join(till.folder, 'certs'), { recursive: true });
    return world;
  }

  /** Adds a rule to the router's firewall. */
  filter(rule) {
    this.router.configure(`nft 'add rule ip site pass ${rule}'`);
  }

  /** Limits both directions of the router. */
  limit(rate, queue = '300ms') {
    for (const device of ['wan', 'wifi', 'sim'])
      this.router.configure(`tc qdisc replace dev ${device} root tbf rate ${rate} burst 3000 latency ${queue}`);
    // The shaper must see single packets.
    for (const machine of [this.till, this.office]) machine.configure('ip link set eth0 gso_max_segs 1');
  }

  /** The number of connections that have left the shop for the office's servers. */
  async connections() {
    return Number(/packets (\d+)/.exec(await this.router.run('nft list counter ip site opened'))[1]);
  }

  /** The till's ends of its open connections to the office's servers. */
  async openConnections() {
    const lines = await this.till.run(`ss -HtniO state established dst ${OFFICE}`);
    const received = (line) => Number(/bytes_received:(\d+)/.exec(line)?.[1] ?? 0);
    const busiestFirst = lines.split('\n').toSorted((a, b) => received(b) - received(a));
    return busiestFirst.map((line) => line.trim().split(/\s+/)[2]);
  }

  startDepot(more = '') {
    return this.office.serve(
      `barista server --id depot --host 0.0.0.0 --port 7070 --data-dir depot --tls-cert certs ${more}`,
    );
  }

  startTill(more = '--peer depot=depot.example.com:7070', env = {}) {
    return this.till.serve(
      `barista server --id till --host 0.0.0.0 --port 7071 --data-dir till --tls-cert certs ${more}`,
      env,
    );
  }

  /** Writes on both sides, and waits until each has the other's write. */
  async expectSync(key, atTill = AT_TILL) {
    await this.till.run(`barista put up/${key} tea ${atTill}`);
    await this.office.run(`barista put down/${key} milk ${AT_DEPOT}`);
    await expect.poll(() => this.office.run(`barista get up/${key} ${AT_DEPOT}`), PATIENCE).toBe('tea');
    await expect.poll(() => this.till.run(`barista get down/${key} ${atTill}`), PATIENCE).toBe('milk');
  }

  /** The lines of the till's status that name a failing step. */
  async failing() {
    return (await this.till.run(`barista status ${AT_TILL}`)).match(/^failing .*$/gm)?.join('\n') ?? '';
  }

  /** Creates the office's certificate for web clients, and has the till trust it. */
  async certifyOffice() {
    await this.office.run(`openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout privkey.pem \
      -out fullchain.pem -subj /CN=depot.example.com -addext subjectAltName=DNS:depot.example.com`);
    this.office.copyTo(this.till, 'fullchain.pem');
    this.till.env = { NODE_EXTRA_CA_CERTS: 'fullchain.pem' };
  }

  /** Starts nginx at the office with a `server` or a `stream` block. */
  async startNginx(block) {
    const { office } = this;
    const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
      (it) => `${it}_temp_path ${office.folder}/${it};`,
    );
    const body = block.startsWith('stream') ? block : `http { access_log off; ${paths.join(' ')}\n${block} }`;
    const main = `load_module ${STREAM_MODULE}; daemon off; master_process off; pid ${office.folder}/pid; events {}`;
    office.write('nginx.conf', `${main}\n${body.replaceAll('/etc/barista', office.folder)}`);
    office.spawn('exec nginx -e "$PWD/nginx.log" -c "$PWD/nginx.conf"');
    await untilListening(office, 443);
  }

  /** Starts a proxy on the router for the user `till`. Nothing else then leaves the shop, and only the proxy resolves names. */
  async startProxy(kind, { password = 'secret', ports = '443' } = {}) {
    const { router, till } = this;
    this.filter('drop');
    till.write('hosts', '127.0.0.1 localhost\n192.168.1.1 proxy.example.com\n');
    chmodSync(router.folder, 0o777);
    if (kind === 'tinyproxy') {
      const rules = ports.split(' ').map((port) => `ConnectPort ${port}`);
      router.write('proxy.conf', ['Port 3128', `BasicAuth till ${password}`, ...rules, ''].join('\n'));
      router.spawn('exec tinyproxy -d -c proxy.conf');
    } else {
      router.write('users', `till:${await router.run('openssl passwd -apr1 "$WORD"', { WORD: password })}\n`);
      router.write(
        'proxy.conf',
        `http_port 3128
        auth_param basic program /usr/lib/squid/basic_ncsa_auth ${router.folder}/users
        acl known proxy_auth REQUIRED
        acl allowed port ${ports}
        http_access deny !allowed
        http_access allow known
        access_log stdio:${router.folder}/access.log
        cache_log ${router.folder}/cache.log
        pid_filename none
        pinger_enable off
        visible_hostname proxy.example.com\n`,
      );
      // Its shared memory would outlive a kill.
      router.spawn('mount -t tmpfs none /dev/shm; umount /etc/nsswitch.conf; exec squid -N -f "$PWD/proxy.conf"');
    }
    await untilListening(router, 3128);
  }

  /** Starts a hub's worker at the office. Returns the till's options for it, and a count of the hub's sales. */
  async startHub(port = 7080) {
    const database = await PostgresServer.start();
    onTestFinished(() => database.end());
    await database.crash();
    // A Unix socket is reachable from every network namespace.
    await database.run([`unix_socket_directories=${database.folder}`]);
    const env = { BARISTA_ENGINE: `postgres://postgres@/postgres?host=${database.folder}&port=${database.port}` };
    await this.office.run('barista hub init; barista hub add default > site.token', env);
    await this.office.serve(`barista hub serve --host 0.0.0.0 --port ${port} --tls-cert certs/replica-depot.crt`, env);
    this.office.copyTo(this.till, 'site.token');
    const query = "select count(*)::int from hub.values where key::text like 'sale/%'";
    return {
      options: `--hub depot.example.com:${port} --hub-ca certs/ca.crt --hub-token-file site.token`,
      count: async () => (await sql(database.urlOf('postgres'), query))[0].count,
    };
  }
}

function untilListening(machine, port) {
  return expect.poll(() => machine.run(`ss -Hltn 'sport = ${port}'`), PATIENCE).not.toBe('');
}

/** Writes so many sales of 1 kB that do not compress well. */
export async function sell(machine, at, count) {
  const sales = Array.from({ length: count }, (_, i) => ({
    key: `sale/${i}`,
    value: randomBytes(750).toString('base64'),
  }));
  machine.write('sales.jsonl', sales.map((sale) => `${JSON.stringify(sale)}\n`).join(''));
  await machine.run(`barista load sales.jsonl ${at}`);
}

/** Returns a function that counts the sales at a replica. */
export function salesAt(machine, at) {
  const keys = new Set();
  const { stdout } = machine.spawn(`exec barista watch sale/ --from start ${at}`);
  createInterface(stdout).on('line', (line) => keys.add(line.split(':')[0]));
  return () => keys.size;
}

/** The command that runs one of the programs in program.mjs. */
export function program(name, options = {}) {
  return `node '${PROGRAM}' ${name} '${JSON.stringify(options)}'`;
}
