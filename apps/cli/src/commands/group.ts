import type { Command } from 'commander';
import type { GroupList, GroupProgress } from '#api';
import { printObject, printRows } from '../output.js';
import { askRest, restJson } from '../rest.js';
import { asWrite, formatOf } from '../session.js';

const pathOf = (group: string): string => `/v1/groups/${encodeURIComponent(group)}`;

const printProgress = (command: Command, group: GroupProgress): void => {
  const format = formatOf(command);
  if (format === 'json') return printObject(format, { ...group });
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
};

/** `tideline group list|describe|reset|delete`. */
export const registerGroupCommands = (program: Command): void => {
  const group = program.command('group').description('consumer groups: list, describe, reset, delete');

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
    .description("show a group's members, and its committed offset and lag in each partition")
    .argument('<group>')
    .action(async (name: string, _options: unknown, command: Command) =>
      printProgress(command, await restJson<GroupProgress>(command, 'GET', pathOf(name))),
    );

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
    .action(async (name: string, _options: unknown, command: Command) => {
      await asWrite(askRest(command, 'DELETE', pathOf(name)));
      console.log(`group ${name} is deleted`);
    });
};
