import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { homedir } from 'node:os';
import { delimiter, join } from 'node:path';
import { SHORT_LIVED_JAVA } from '../../support/short-life-flags.js';

const repository = join(homedir(), '.m2', 'repository');

/** Returns the jar of a library's newest release in the local Maven repository; null if there is none. */
const jarOf = (group: string, name: string): string | null => {
  const folder = join(repository, group, name);
  const versions = existsSync(folder) ? readdirSync(folder) : [];
  const jars = versions.sort().map((version) => join(folder, version, `${name}-${version}.jar`));
  return jars.findLast((jar) => existsSync(jar)) ?? null;
};

const jars = [jarOf('org/apache/kafka', 'kafka-clients'), jarOf('org/slf4j', 'slf4j-api')];

export const hasJava = jars.every((jar) => jar !== null) && spawnSync('java', ['-version']).status === 0;

/** Returns the arguments of `java` that run a file of `clients` with Kafka's own library. */
export const javaArguments = (file: string, ...args: readonly (string | number)[]): string[] => [
  ...SHORT_LIVED_JAVA,
  '-cp',
  jars.join(delimiter),
  join('test', 'e2e', 'kafka', 'clients', file),
  ...args.map(String),
];
