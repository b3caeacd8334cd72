import type { Argument, Command, Option } from 'commander';
import { GENERATED, blocks, code, linkTo, table } from './markdown.js';

/** Help is plain text, in which `*` and `<` mean themselves. Flags are set as code. */
const markdownOf = (help: string): string =>
  help
    .split(/(`[^`]*`)/)
    .map((part, i) =>
      i % 2 === 1 ? part : part.replace(/[*<$]|(?<!\w)_/g, '\\$&').replace(/(?<![\w-])--[a-z][a-z-]*/g, code),
    )
    .join('');

const pathOf = (command: Command): string =>
  command.parent?.parent ? `${pathOf(command.parent)} ${command.name()}` : command.name();

/** All commands and subcommands, in the order of the help. */
const commandsOf = (parent: Command): Command[] => parent.commands.flatMap((each) => [each, ...commandsOf(each)]);

const termOf = (argument: Argument): string => {
  const name = argument.name() + (argument.variadic ? '...' : '');
  return argument.required ? `<${name}>` : `[${name}]`;
};

/** The text that `addHelpText` puts behind the options. */
const afterHelpOf = (command: Command): string => {
  let printed = '';
  command.configureOutput({ writeOut: (text) => (printed += text) }).outputHelp();
  return printed.replace(command.helpInformation(), '').trim();
};

const optionsOf = (command: Command): string => {
  const help = command.createHelp();
  const describe = (option: Option): string => (option.mandatory ? 'required: ' : '') + help.optionDescription(option);
  const rows = [
    ...command.registeredArguments
      .filter(({ description }) => description !== '')
      .map((argument) => [code(termOf(argument)), markdownOf(help.argumentDescription(argument))]),
    ...command.options.filter(({ hidden }) => !hidden).map((each) => [code(each.flags), markdownOf(describe(each))]),
  ];
  return rows.length === 0 ? '' : table(['argument', 'meaning'], rows);
};

const summaryOf = (command: Command): string => markdownOf(command.summary() || command.description());

const sectionOf = (command: Command): string => {
  const path = pathOf(command);
  const heading = `${command.parent?.parent ? '###' : '##'} ${path}`;
  const [first, ...more] = markdownOf(command.description()).split('\n\n');
  const description = `${first[0].toUpperCase()}${first.slice(1).replace(/\.$/, '')}.`;
  const notes = blocks(...more, markdownOf(afterHelpOf(command)));
  if (command.commands.length > 0) return blocks(heading, description, notes, contentsOf(command));
  const usage = [
    `tideline ${path}`,
    ...command.registeredArguments.map(termOf),
    ...command.options.filter(({ mandatory }) => mandatory).map(({ flags }) => flags),
    ...(command.options.some(({ mandatory }) => !mandatory) ? ['[options]'] : []),
  ];
  return blocks(heading, `\`\`\`text\n${usage.join(' ')}\n\`\`\``, description, optionsOf(command), notes);
};

const contentsOf = (parent: Command): string =>
  table(
    ['command', 'what it does'],
    parent.commands.map((command) => [linkTo(pathOf(command)), summaryOf(command)]),
  );

/** Returns docs/reference/cli.md: the help of every command. */
export const cliPage = (program: Command): string =>
  `${blocks(
    '# The command line',
    GENERATED,
    '`tideline COMMAND --help` prints the same texts. The options of `tideline start` are in [the reference of nodes](../reference.md#options).',
    contentsOf(program),
    '## All commands',
    'Every command but `start` takes these options, before or after its name.',
    optionsOf(program),
    markdownOf(afterHelpOf(program)),
    ...commandsOf(program).map(sectionOf),
  )}\n`;
