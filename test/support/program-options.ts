import { parseArgs, type ParseArgsConfig } from 'node:util';

/** Parses the options of a program for contributors. It prints the usage and exits with 0 for `--help`, and with 2 for a wrong option. */
export const optionsOrExit = <Config extends ParseArgsConfig>(
  usage: string,
  config: Config,
): ReturnType<typeof parseArgs<Config>> => {
  if ((config.args ?? process.argv).some((word) => word === '--help' || word === '-h')) {
    console.log(usage);
    process.exit(0);
  }
  try {
    return parseArgs(config);
  } catch (error) {
    console.error(`${(error as Error).message}\n\n${usage}`);
    process.exit(2);
  }
};
