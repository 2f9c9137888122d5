import { expect, test } from 'vitest';
import { blocksOf, pageOf, runAsPrinted } from '../support/as-printed.js';

/* The commands of docs/operate/backup.md as they are printed, with real servers, after access was revoked and the CA's list of that is lost. */

const blockOf = (title) =>
  blocksOf(
    pageOf('operate/backup.md')
      .split(/^## /m)
      .find((section) => section.startsWith(`${title}\n`)),
  )[0];

/** `kiosk` and `cart` are stolen and keep running. They dial the others, and the depot's configuration dials them. */
const BEFORE = `
barista certs init certs --replicas depot,till,kiosk,cart --users bob
serve() { exec barista server --id $1 --port $2 --data-dir $1 --tls-cert certs/replica-$1.crt "\${@:3}" >$1.log 2>&1; }
start_depot() { serve depot 7070 --peer kiosk=127.0.0.1:7072 --peer cart=127.0.0.1:7073 & depot=$!; }
as() { barista "\${@:2}" --tls-cert certs/replica-$1.crt; }
ca() { barista "$@" --authority certs --at 127.0.0.1:7070; }
bob() { barista get price --tls-cert certs/user-bob.crt --at 127.0.0.1:$1 2>&1 | grep -o -m1 '^2$\\|ERR_DENIED'; }
thief() { serve $1 $2 --peer depot=127.0.0.1:7070 --peer till=127.0.0.1:7071; }
start_depot
thief kiosk 7072 &
until ca user list; do sleep 0.2; done
ca user add bob --read --no-token
mkdir backups
as depot backup backups --at 127.0.0.1:7070
as depot put price 2 --replicated 2 --at 127.0.0.1:7070
as depot backup backups --at 127.0.0.1:7070
bob 7070 # → 2

thief cart 7073 &
until as cart get price --at 127.0.0.1:7073; do sleep 0.2; done
ca limit kiosk --revoke
ca limit cart --revoke
ca user remove bob
kill $depot; wait $depot; rm -r depot certs/revocations.txt
as kiosk put price 0 --at 127.0.0.1:7072
as cart put price 1 --at 127.0.0.1:7073
`;

/** The manual's advice for a replica that joined after the backup. */
const UNKNOWN = `
barista limit cart --to none/ --authority certs --at 127.0.0.1:7079
barista limit cart --revoke --authority certs --at 127.0.0.1:7079
as depot status --at 127.0.0.1:7079 >private.status
grep -c '^link ' private.status # → 0
`;

/** The till has no link to the depot, so it knows only what it was restored with. */
const AFTER = `
rm certs/revocations.txt
start_depot
serve till 7071 &
for port in 7070 7071; do until as depot status --at 127.0.0.1:$port; do sleep 0.2; done; done
unharmed() {
  as depot get price --at 127.0.0.1:7070 # → 2
  as till get price --at 127.0.0.1:7071 # → 2
}
refused() { test "$(as $1 status --at 127.0.0.1:$2 | grep -c '^link .* ERR_DENIED$')" = 2; }
until refused depot 7070 && refused kiosk 7072 && refused cart 7073; do unharmed; done
unharmed
bob 7070 # → ERR_DENIED
bob 7071 # → ERR_DENIED
`;

test('the latest backup is restored, and revoked replicas and users stay out', async () => {
  const procedure = blockOf('Repeat later revocations').replace(/^barista user remove .*$/m, (line) => line + UNKNOWN);
  const { status, errors } = await runAsPrinted([BEFORE, blockOf('Verify a backup'), procedure, AFTER].join('\n'));
  expect(status, errors).toBe(0);
});

test('the procedure preserves the dormant group of a backup', async () => {
  const { status, errors } = await runAsPrinted(`
barista certs init certs --replicas depot,till,kiosk --users bob
serve() { barista server --id $1 --port $2 --data-dir $1 --tls-cert certs/replica-$1.crt --group shop "\${@:3}" & }
ca() { barista "$@" --authority certs --at 127.0.0.1:7070; }
own='--tls-cert certs/replica-depot.crt --at 127.0.0.1:7070'
serve depot 7070
until ca user list; do sleep 0.2; done
ca user add bob --read --no-token
ca user add ann --read --admin >ann.token
ca limit kiosk --to kiosk/
barista group init $own
barista tree create /menu tea $own
mkdir backups; barista backup backups $own
kill $!; wait $!; rm -r depot
${blockOf('Repeat later revocations')}
serve depot 7070; serve till 7071
ann='--tls-ca certs/ca.crt --token-file ann.token --at 127.0.0.1:7070,127.0.0.1:7071'
until barista status $ann; do sleep 0.2; done
barista group init $ann
barista tree get /menu $ann # → tea
`);
  expect(status, errors).toBe(0);
});
