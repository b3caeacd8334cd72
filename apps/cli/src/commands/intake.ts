import type { Command } from 'commander';
import type { Cluster, IntakeChange } from '#api';
import { confirmByTyping, confirmClusterId } from '../confirmation.js';
import { followedText, intakeText } from '../intake-texts.js';
import { printObject, printRows } from '../output.js';
import { restJson } from '../rest.js';
import { asWrite, formatOf, withClient } from '../session.js';
import { terminalText } from '../terminal-text.js';

const POSTGRES_NOTES = `
PostgreSQL streams rows, but no migrations. So the node looks at the catalog with
each default read, before each batch of changes, and every three seconds. If a
migration may have changed rows or hidden changes, the node takes a new table
snapshot, and its log says why. The topic then skips the values in between. After
a lost slot, a restore, or a failover without the slot, every table gets a
snapshot, and events have a gap.

A partitioned table gets a snapshot after anything that rewrites its partitions,
because that looks like the truncation of one. Examples are VACUUM FULL, most new
types of any column, and a TRUNCATE whose transaction fills the table again. Under
a publication of all tables or of a schema, the same can hold for any table.
REINDEX CONCURRENTLY replaces a key that is only an index, and no constraint.

A missing key, column or right stops only that topic, and tideline cluster
status has the remedy. A row that no topic can store is left out and reported.
A topic that has had other writers is never bound to a table.

Rights are printed only for a role that is named tideline, or has that word as its
comment. The name does not count if the role owns a table with row-level security.
The role must have no members but administrators, because members share its rights.
A remedy that could affect the application or another reader of the log is
described, and has no SQL.

In the database:

- The publication's comment names the cluster. Adding a table blocks no reads or
  writes, but cancels an autovacuum of that table. On an outdated server it needs
  a moment without writers, and holds them up for about 50 ms at each attempt.
  The node does not create or extend the publication while pg_restore is
  connected, so a restore with --clean works beside it.
- No table is published whose updates would fail. On version 18, a stored generated
  column is safe if Tideline has created the publication on that version.
- One of the three connections streams, and confirms its position once a second. A
  table snapshot, a change of the publication and a check on a silent connection
  each open one more. The node ends the streams that its cluster has left behind.
- A default read commits an empty logical message if the log is not flushed, as
  beside an open transaction. That takes a transaction id, at most 200 a second.
  Without the right to call pg_logical_emit_message, it waits for wal_writer_delay.
- A table of into waits while the server or the database has
  default_transaction_read_only = on, unless the role has its own value for that.

The URL of --postgres names one host. Its parameters, the PG variables and
.pgpass mean what they mean to psql. The node keeps its own application_name,
and ignores tuning that Node cannot apply, such as tcp_user_timeout. It refuses
a parameter by name if ignoring it would be unsafe, such as require_auth.

The URLs of Prisma and of the pg driver work too. The node ignores their pools
and timeouts, such as connection_limit and statement_timeout. schema can only be
public, since a topic names any other schema before its table. For TLS:

- sslmode=require and ssl=true encrypt, and check the server only if there is a
  root certificate, as in psql. Version 8 of pg always checks it; to do the same,
  write sslmode=verify-full&sslrootcert=system. no-verify means require.
- sslaccept=strict and ssl=1 mean sslmode=verify-full, by default against the
  system's authorities. ssl=false and ssl=0 mean sslmode=disable.
- Beside a parameter that only Prisma has, sslcert without sslkey names the
  server's authority, and sslidentity has the client's certificate and key. Such
  paths begin at the working directory, and not at the folder prisma.`;

const GAP_NOTES = `
The events of an outbox or of messages exist only in PostgreSQL's log. So after
a lost slot, a restore or a failover that has lost commits, their topic may lack
some, or have some that were undone. The status then has intake-gap.
Send missing events again if you need them. A topic that follows Kafka stops at a
gap, and then goes on with the next record that Kafka has.
It needs the right admin on the topic.`;

const REMOVE_NOTES = `
The topics keep their entries and take writes, and are not bound again. Take
them out of --kafka-follow, or take postgres out of their declarations.
Derived views no longer wait for them, even if one lacks a part of a transaction.
With the last topic of PostgreSQL, the slot is dropped, so that PostgreSQL retains
nothing more for the cluster. So is the publication, unless another role owns it.
Outlets go on until their declarations lack into.
Run it while the nodes still have --postgres. It needs the right admin, and
cannot be undone.

To leave PostgreSQL, then restart the nodes without that option, and have a
superuser run \`DROP PUBLICATION IF EXISTS tideline\`,
\`DROP TABLE IF EXISTS tideline.positions\` and \`DROP SCHEMA IF EXISTS tideline\`.`;

const LEFTOVERS =
  'The slot is dropped. If another role owns the publication, that role drops it with DROP PUBLICATION.';

const pathOf = (topic: string): string => `/v1/topics/${encodeURIComponent(topic)}/intake`;

const list = async (command: Command): Promise<void> => {
  const format = formatOf(command);
  const { intakes = [], problems } = await restJson<Cluster>(command, 'GET', '/v1/cluster');
  const reported = intakes.flatMap(({ topics }) => topics);
  const { topics } = await withClient(command, ({ client }) => client.describe());
  const unreported = topics
    .filter(({ name, intake }) => intake !== undefined && !reported.some((topic) => topic.name === name))
    .map(({ name }) => name);
  if (format === 'json') return printObject(format, { intakes, unreported });
  for (const intake of intakes) console.log(intakeText(intake));
  printRows(format, [
    ...reported.map((each) => ({ topic: each.name, kind: each.kind, origin: each.origin, state: followedText(each) })),
    ...unreported.map((topic) => ({ topic, kind: null, origin: null, state: 'bound, and no node reports it' })),
  ]);
  for (const { code, detail, isWarning } of problems)
    if (/^(intake|slot)-/.test(code)) console.log(`${isWarning ? 'warning: ' : ''}${terminalText(detail, '\n')}`);
};

const confirmRemoval = async (command: Command, topic: string | undefined): Promise<void> => {
  if (topic === undefined) {
    console.error('No topic will follow PostgreSQL or Kafka any more, and a slot will be dropped.');
    return confirmClusterId('intake remove', (await restJson<Cluster>(command, 'GET', '/v1/cluster')).id);
  }
  return confirmByTyping({
    command: 'intake remove',
    question: `Type the name of the topic to unbind it for good, ${terminalText(topic)}: `,
    expected: topic,
    refusal: 'nothing is changed: the name was not typed',
  });
};

/** `tideline intake list|accept-gap|remove`. */
export const registerIntakeCommands = (program: Command): void => {
  const intake = program
    .command('intake')
    .description('the topics that follow PostgreSQL or Kafka: list, accept-gap, remove')
    .addHelpText('after', POSTGRES_NOTES);

  intake
    .command('list')
    .description("show the source's lag and retained bytes, and each topic's state with the progress of its copy")
    .action((_options: unknown, command: Command) => list(command));

  intake
    .command('accept-gap')
    .description('accept that a topic may lack events, which ends its problem in the status')
    .argument('<topic>')
    .addHelpText('after', GAP_NOTES)
    .action(async (topic: string, _options: unknown, command: Command) => {
      const format = formatOf(command);
      const { topics } = await asWrite(restJson<IntakeChange>(command, 'POST', `${pathOf(topic)}/accept-gap`));
      if (format === 'json') printObject(format, { topics });
      else console.log(topics.length > 0 ? `the gap of topic ${topic} is accepted` : `topic ${topic} has no gap`);
    });

  intake
    .command('remove')
    .description('make a followed topic, or all of them, ordinary topics')
    .argument('[topic]')
    .option('-y, --yes', 'skip the confirmation prompt')
    .addHelpText('after', REMOVE_NOTES)
    .action(async (topic: string | undefined, { yes = false }: { yes?: boolean }, command: Command) => {
      const format = formatOf(command);
      if (!yes) await confirmRemoval(command, topic);
      const before = await withClient(command, ({ client }) => client.describe());
      const dropsSlot = topic === undefined && before.topics.some(({ intake: source }) => source === 'postgres');
      const path = topic === undefined ? '/v1/cluster/intake' : pathOf(topic);
      const { topics } = await asWrite(restJson<IntakeChange>(command, 'DELETE', path));
      if (format === 'json') printObject(format, { topics });
      else console.log(topics.length > 0 ? `ordinary topics from now on: ${topics.join(', ')}` : 'no topic was bound');
      if (format !== 'json' && dropsSlot) console.log(LEFTOVERS);
    });
};
