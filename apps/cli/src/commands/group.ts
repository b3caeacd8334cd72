import type { Command } from 'commander';
import type { GroupList, GroupProgress, PartitionProgress, Replayed } from '#api';
import { exactJson, exactText } from '#kernel';
import { countText, printObject, printRows } from '../output.js';
import { askRest, restJson, valueText } from '../rest.js';
import { asWrite, formatOf } from '../session.js';
import { terminalText } from '../terminal-text.js';

const STUCK_NOTES = `
A group is stuck when a record has failed twice or has stopped its consumer, or
when its members, Kafka's too, commit nothing for the nodes' --group-stuck-after
while records wait. The status and the console say so until it moves. Only
readers of the topic see the error and the record.`;

const DELETE_NOTES = `
A group stays until it is deleted. Only one that nothing but Kafka's clients have
used expires, after the nodes' --kafka-offsets-retention.`;

const pathOf = (group: string): string => `/v1/groups/${encodeURIComponent(group)}`;

const printSetback = ({ topic, partition, committedOffset, stuckSince, failure }: PartitionProgress): void => {
  if (stuckSince === undefined && failure === undefined) return;
  const state = `\n${topic}/${partition} ${stuckSince === undefined ? 'is tried again' : `is stuck since ${stuckSince}`}`;
  const next = `tideline tail ${topic} --partition ${partition} --from ${committedOffset ?? 'earliest'} --limit 1`;
  if (failure === undefined)
    return console.log(
      `${state}: records wait, and the member commits nothing. Its handler may hang at the next one: ${next}`,
    );
  const { offset, attempts, stopped, lastAttemptAt, error, stack = '', record } = failure;
  console.log(`${state}${stopped ? ', and the last attempt has stopped the consumer' : ''}`);
  printObject('table', {
    offset,
    attempts,
    'last attempt': lastAttemptAt,
    error: error ?? `[only for readers of ${topic}]`,
    ...(stack.includes('\n    at ') && { thrown: /\n {4}(at .*)/.exec(stack)![1] }),
    ...(record && {
      key: record.keyBase64 === undefined ? record.key : `base64 ${record.keyBase64}`,
      type: record.type,
      value: valueText(record),
    }),
  });
};

const printProgress = (command: Command, group: GroupProgress): void => {
  const format = formatOf(command);
  if (format === 'json') return console.log(terminalText(exactText(group, 2), '\n'));
  const clients = new Map(group.members.map((member) => [member.id, `${member.clientId} on ${member.clientHost}`]));
  console.log(`group ${group.group} is ${group.state}, members: ${group.members.length}`);
  printRows(
    format,
    group.partitions.map(({ topic, partition, committedOffset, endOffset, lag, member }) => ({
      topic,
      partition,
      committed: committedOffset ?? '-',
      end: endOffset ?? '-',
      lag: lag ?? '-',
      member: member === null ? '-' : (clients.get(member) ?? member),
    })),
  );
  for (const { topic, deadLetterTopic, waiting } of group.deadLetters ?? [])
    console.log(
      `dead letters of ${topic} go to ${deadLetterTopic}${waiting > 0 ? `; replayed and not yet handled: ${waiting}` : ''}`,
    );
  for (const place of group.partitions) printSetback(place);
};

/** `tideline group list|describe|replay|reset|delete`. */
export const registerGroupCommands = (program: Command): void => {
  const group = program.command('group').description('consumer groups: list, describe, replay, reset, delete');

  group
    .command('list')
    .description('list all consumer groups')
    .action(async (_options: unknown, command: Command) => {
      const { groups } = await restJson<GroupList>(command, 'GET', '/v1/groups');
      printRows(
        formatOf(command),
        groups.map((each) => ({ ...each, protocol: each.protocol ?? '-' })),
      );
    });

  group
    .command('describe')
    .description(
      "show a group's members, its committed offset and lag in each partition, and the records at which it is stuck",
    )
    .argument('<group>')
    .addHelpText('after', STUCK_NOTES)
    .action(async (name: string, _options: unknown, command: Command) =>
      printProgress(command, exactJson(await (await askRest(command, 'GET', pathOf(name))).text()) as GroupProgress),
    );

  group
    .command('replay')
    .description('give a group its dead letters again; no other reader gets them, and none is given twice')
    .argument('<group>')
    .option('--topic <topic>', 'replay only the records of this topic')
    .addHelpText('after', '\nA record that fails again becomes a new dead letter.')
    .action(async (name: string, { topic }: { topic?: string }, command: Command) => {
      let replayed = 0;
      for (let cursor: string | null = ''; cursor !== null;) {
        const query = new URLSearchParams({ ...(topic !== undefined && { topic }), ...(cursor !== '' && { cursor }) });
        const path = `${pathOf(name)}/dead-letters/replay?${query.toString()}`;
        const page: Replayed = await asWrite(restJson<Replayed>(command, 'POST', path));
        replayed += page.replayed;
        ({ cursor } = page);
      }
      if (formatOf(command) === 'json') printObject('json', { replayed });
      else console.log(`group ${name} gets ${countText(replayed, 'dead letter')} again`);
    });

  group
    .command('reset')
    .description("reset a group's offsets in a topic; the group must have no members")
    .argument('<group>')
    .argument('<topic>')
    .requiredOption('--to <start>', 'earliest, latest, an offset, or a time such as 2026-03-01T09:00Z or "2h ago"')
    .option('-p, --partition <n>', 'reset only this partition')
    .action(async (name: string, topic: string, options: { to: string; partition?: string }, command: Command) => {
      const { to, partition } = options;
      const asked = { topic, to, ...(partition !== undefined && { partition: Number(partition) }) };
      printProgress(command, await asWrite(restJson<GroupProgress>(command, 'PUT', `${pathOf(name)}/offsets`, asked)));
    });

  group
    .command('delete')
    .description('delete a group and its offsets; the group must have no members')
    .argument('<group>')
    .addHelpText('after', DELETE_NOTES)
    .action(async (name: string, _options: unknown, command: Command) => {
      await asWrite(askRest(command, 'DELETE', pathOf(name)));
      console.log(`group ${name} is deleted`);
    });
};
