import type { Command } from 'commander';
import type { AcceptedGaps } from '#api';
import { printObject } from '../output.js';
import { restJson } from '../rest.js';
import { asWrite, formatOf } from '../session.js';
import { terminalText } from '../terminal-text.js';

const GAP_NOTES = `
An outlet stops where records could be lost or repeated, and tideline cluster
status says why. This accepts only the gaps that are reported by now. It needs
the right admin on the topic.`;

/** `tideline outlet accept-gap`. */
export const registerOutletCommands = (program: Command): void => {
  program
    .command('outlet')
    .description('the topics that are published to Kafka: accept-gap')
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
