import type { Command } from 'commander';
import type { Token, User, UserList } from '#api';
import { readPassword } from '../credentials.js';
import { printObject, printRows } from '../output.js';
import { askRest, restJson } from '../rest.js';
import { asWrite, formatOf } from '../session.js';

const pathOf = (name: string): string => `/v1/users/${encodeURIComponent(name)}`;

const listed = async (command: Command): Promise<readonly User[]> =>
  (await restJson<UserList>(command, 'GET', '/v1/users')).users;

interface AddOptions {
  readonly allow: readonly string[];
  readonly token?: boolean;
  /** False only with --no-password. */
  readonly password: boolean;
}

const printToken = (command: Command, name: string, { id, token }: Token): void => {
  if (formatOf(command) === 'json') return printObject('json', { user: name, id, token });
  process.stderr.write(`token ${id} of ${name}, shown this once:\n`);
  console.log(token);
};

/** `tideline user add|list|remove|password|token`. */
export const registerUserCommands = (program: Command): void => {
  const user = program.command('user').description('users and permissions: add, list, remove, password, token');

  user
    .command('add')
    .description('add a user; the password is read from a prompt or standard input')
    .argument('<name>')
    .option(
      '--allow <rule>',
      'access rule: actions (read, write, monitor, admin) and a topic pattern, e.g. "read,write orders*" or "read default/session:*"; or "deploy", which takes no pattern; repeatable',
      (rule: string, rules: readonly string[]) => [...rules, rule],
      [] as readonly string[],
    )
    .option('--token', 'create a token instead of a password')
    .option('--no-password', 'create no password, for a user who logs in through OpenID Connect (--jwt-user)')
    .action(async (name: string, options: AddOptions, command: Command) => {
      const { allow, token = false } = options;
      const password = token || !options.password ? undefined : await readPassword(`Password of ${name}: `);
      const first = (await listed(command)).length === 0;
      const given = { name, allow, token, ...(password && { password }) };
      const added = await asWrite(restJson<Token>(command, 'POST', '/v1/users', given));
      if (token) printToken(command, name, added);
      else console.log(`user ${name} is there`);
      if (first && !allow.some((rule) => /^\s*[a-z,]*admin\b/.test(rule))) {
        const way = 'tideline start --admin-password-file FILE gives you one';
        process.stderr.write(`Everybody needs credentials now, and nobody may add further users: ${way}\n`);
      }
    });

  user
    .command('list')
    .description('list all users and their access rules')
    .action(async (_options: unknown, command: Command) => {
      const users = await listed(command);
      const format = formatOf(command);
      const rows = users.map(({ name, allow, passwords, tokens }) => ({
        user: name,
        allow: allow.join('; '),
        passwords,
        tokens: tokens
          .map(
            ({ id, since, lastUsed }) => `${id} of ${since.slice(0, 10)}, ${lastUsed ? `used ${lastUsed}` : 'unused'}`,
          )
          .join('; '),
      }));
      printRows(format, format === 'json' ? users.map((each) => ({ ...each })) : rows);
    });

  user
    .command('remove')
    .description('remove a user and close their connections')
    .argument('<name>')
    .action(async (name: string, _options: unknown, command: Command) => {
      await asWrite(askRest(command, 'DELETE', pathOf(name)));
      console.log(`user ${name} is removed`);
    });

  user
    .command('password')
    .description("change a user's password; the new one is read from a prompt or standard input")
    .argument('<name>')
    .option('--keep', 'keep the previous password valid until the next change')
    .action(async (name: string, { keep = false }: { keep?: boolean }, command: Command) => {
      const password = await readPassword(`New password of ${name}: `);
      await asWrite(askRest(command, 'PUT', pathOf(name), { json: { password, keepPassword: keep } }));
      console.log(`the password of ${name} is changed${keep ? '; the last one is valid, too' : ''}`);
    });

  user
    .command('token')
    .description('create or revoke a token; a user can have two, for rotation without downtime')
    .argument('<name>')
    .option('--remove <id>', 'revoke the token with this id (see user list)')
    .action(async (name: string, { remove }: { remove?: string }, command: Command) => {
      if (remove === undefined)
        return printToken(command, name, await asWrite(restJson<Token>(command, 'POST', `${pathOf(name)}/tokens`)));
      await asWrite(askRest(command, 'DELETE', `${pathOf(name)}/tokens/${encodeURIComponent(remove)}`));
      console.log(`token ${remove} of ${name} is not valid any more`);
    });
};
