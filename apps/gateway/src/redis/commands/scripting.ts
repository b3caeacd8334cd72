import { result } from '#wire';
import { ScriptStopped, hasShebang, type Script } from '#redis';
import { RedisError, errorReply, notAnInteger } from '../errors.js';
import type { RedisSession } from '../redis-session.js';
import { answer, command, type CommandRows, type Plan, wait } from './command.js';
import { subcommands } from './subcommands.js';

const USAGE = 'numkeys [key…] [argument…]';

const FLAGS = ['no-writes', 'allow-oom', 'allow-stale', 'no-cluster', 'allow-cross-slot-keys'];

/** Reads a first line such as `#!lua flags=no-writes`. @throws RedisError */
const flagsOf = (source: Buffer): readonly string[] => {
  if (!hasShebang(source)) return [];
  const [engine, ...options] = source.toString('latin1', 2, source.indexOf('\n')).split(' ');
  if (engine !== 'lua') throw new RedisError(`ERR Unexpected engine in script shebang: ${engine}`);
  return options.flatMap((option) => {
    if (!option.startsWith('flags=')) throw new RedisError(`ERR Unknown lua shebang option: ${option}`);
    const flags = option.slice('flags='.length).split(',');
    const unknown = flags.find((flag) => !FLAGS.includes(flag));
    if (unknown !== undefined) throw new RedisError(`ERR Unexpected flag in script shebang: ${unknown}`);
    return flags;
  });
};

/** @throws RedisError */
const planScript = (script: Script, [numkeys, ...rest]: readonly Buffer[], isReadOnlyCommand: boolean): Plan => {
  const isReadOnly = flagsOf(script.source).includes('no-writes') || isReadOnlyCommand;
  const given = numkeys.toString('latin1');
  if (!/^-?\d{1,9}$/.test(given)) throw notAnInteger();
  const count = Number(given);
  if (count < 0) throw new RedisError("ERR Number of keys can't be negative");
  if (count > rest.length) throw new RedisError("ERR Number of keys can't be greater than number of args");
  const keys = rest.slice(0, count);
  const args = rest.slice(count);
  return {
    does: 'script',
    keys,
    sent: [Buffer.from(isReadOnly ? 'evalsha_ro' : 'evalsha'), Buffer.from(script.digest), numkeys, ...rest],
    job: (commands) => commands.runScript({ script, keys, args, isReadOnly }),
  };
};

const evaluate = (isReadOnly: boolean) =>
  command('script', `script ${USAGE}`, ([text, ...args], { server }) =>
    planScript(server.scripts.known.add(text), args, isReadOnly),
  );

const evaluateKnown = (isReadOnly: boolean) =>
  command('script', `sha1 ${USAGE}`, ([digest, ...args], { server }) => {
    const script = server.scripts.known.find(digest.toString('latin1').toLowerCase());
    if (script === undefined) throw new RedisError('NOSCRIPT No matching script. Please use EVAL.');
    return planScript(script, args, isReadOnly);
  });

const load = (text: Buffer, { server: { scripts }, user }: RedisSession): Plan => {
  // The script is known from now on, because a transaction plans its EVALSHA before this command runs.
  const script = scripts.known.add(text);
  return wait(async () => {
    const interpreter = await scripts.load();
    // A SCRIPT FLUSH of the same transaction may have run since.
    scripts.known.add(text);
    try {
      return (await interpreter.check(script, user.name)) ?? result.bytes(Buffer.from(script.digest));
    } catch (error) {
      if (error instanceof ScriptStopped) return errorReply(error.message);
      throw error;
    }
  });
};

export const scripting: CommandRows = {
  eval: evaluate(false),
  eval_ro: evaluate(true),
  evalsha: evaluateKnown(false),
  evalsha_ro: evaluateKnown(true),
  script: subcommands('script', {
    load: ['script', ([text], session) => load(text, session)],
    exists: [
      'sha1…',
      (digests, { server }) =>
        answer(result.list(digests.map((one) => result.yes(server.scripts.known.has(one.toString().toLowerCase()))))),
    ],
    flush: [
      '[ASYNC|SYNC]',
      (_args, { server, user }) => {
        user.allowEverywhere('admin');
        server.scripts.known.clear();
        return answer(result.ok);
      },
    ],
    // A script need not be killed: it blocks no other command, and the time limit stops it.
    kill: [
      '',
      () => {
        throw new RedisError('NOTBUSY No scripts in execution right now.');
      },
    ],
  }),
};
