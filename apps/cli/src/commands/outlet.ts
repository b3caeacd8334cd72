import type { Command } from 'commander';
import type { AcceptedGaps, SkippedRecords } from '#api';
import { printObject, printRows } from '../output.js';
import { restJson } from '../rest.js';
import { asWrite, formatOf } from '../session.js';
import { terminalText } from '../terminal-text.js';

const GAP_NOTES = `
An outlet stops where records could be lost or repeated, and tideline cluster
status says why. This accepts only the gaps that are reported by now. If Kafka
refuses a record, the outlet skips all refused records that the topic has by now.
The command also ends the reports outlet-skipped, outlet-retention and
outlet-other-writer. It needs the right admin on the topic.`;

/** `tideline outlet skipped` and `accept-gap`. */
export const registerOutletCommands = (program: Command): void => {
  const outlet = program.command('outlet').description('the topics that are published to Kafka: skipped, accept-gap');
  outlet
    .command('skipped')
    .description('list the latest records that were skipped because Kafka refused them')
    .argument('<topic>')
    .action(async (topic: string, _options: unknown, command: Command) => {
      const format = formatOf(command);
      const path = `/v1/topics/${encodeURIComponent(topic)}/outlet/skipped`;
      const { count, records } = await restJson<SkippedRecords>(command, 'GET', path);
      if (format === 'json') return printObject(format, { count, records });
      printRows(
        format,
        records.map((record) => ({ ...record })),
      );
      if (count > records.length) console.log(`These are the latest ${records.length} of ${count} skipped records.`);
    });
  outlet
    .command('accept-gap')
    .description('let a topic of --kafka-publish go on after a gap')
    .argument('<topic>')
    .addHelpText('after', GAP_NOTES)
    .action(async (topic: string, _options: unknown, command: Command) => {
      const format = formatOf(command);
      const path = `/v1/topics/${encodeURIComponent(topic)}/outlet/accept-gap`;
      const { gaps } = await asWrite(restJson<AcceptedGaps>(command, 'POST', path));
      if (format === 'json') return printObject(format, { gaps });
      for (const gap of gaps) console.log(`accepted: ${terminalText(gap)}`);
      if (gaps.length === 0) console.log(`topic ${topic} has no gap`);
    });
};
