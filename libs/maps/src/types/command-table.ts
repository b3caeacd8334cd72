import { TidelineError } from '#kernel';
import { RESTORE_ENTRY } from '#wire';
import { anyEntry } from './any-entry.js';
import { collectionScan } from './collection-scan.js';
import { conditions } from './conditions.js';
import {
  rejectionOf,
  type CommandInput,
  type Commands,
  type DataType,
  type FoundCommand,
  type Write,
} from './data-type.js';
import { scriptedEntry } from './steps/steps.js';
import { arityOf, wrongArity } from './usage.js';

/**
 * The command that restores an exported entry: it stores the record's value as a state of the named data type. Clients that may append
 * batches can use it. Gateways do not accept it as a command, because an invalid state makes later commands on the entry fail.
 */
const restoredEntry = (types: readonly DataType[]): DataType => {
  const names = new Set(
    types.filter((type) => (type.entries ?? 'own') === 'own' && type.name !== '').map(({ name }) => name),
  );
  const restore: Write = {
    usage: 'key type',
    validate: ([type], { value }) => {
      if (value === null) return 'there is no value to put';
      return names.has(type.toString())
        ? null
        : `there is no data type ${JSON.stringify(type.toString().slice(0, 64))}`;
    },
    apply: (_state, [type], { value }) => ({ effect: 'put', value: value!, dataType: type.toString() }),
  };
  return { name: '', readsInPlace: true, isInRedis: false, commands: { [RESTORE_ENTRY]: restore } };
};

const tables = new WeakMap<readonly DataType[], CommandTable>();

/** Commands by name; names are unique over all types of a view. */
export class CommandTable implements Commands {
  private readonly commands = new Map<string, FoundCommand>();

  constructor(types: readonly DataType[]) {
    for (const type of [conditions, anyEntry, restoredEntry(types), scriptedEntry(this), collectionScan, ...types]) {
      for (const [name, command] of Object.entries(type.commands)) {
        if (this.commands.has(name)) throw new RangeError(`two commands are called ${name}`);
        this.commands.set(name, { type, command, arity: arityOf(command.usage) });
      }
    }
  }

  /** Returns one table for all views that have this list of types. */
  static of(types: readonly DataType[]): CommandTable {
    if (!tables.has(types)) tables.set(types, new CommandTable(types));
    return tables.get(types)!;
  }

  get names(): readonly string[] {
    return [...this.commands.keys()];
  }

  find(name: string): FoundCommand | undefined {
    return this.commands.get(name);
  }

  /**
   * Validates a command without its entry, before it is appended. Codes: `unknown-command`, `bad-request`, and finer ones. Returns null if
   * the command is valid, and also if the data type throws, which the view reports later.
   */
  check(name: string, args: readonly Buffer[], record: CommandInput): TidelineError | null {
    const found = this.commands.get(name);
    if (!found) return new TidelineError('unknown-command', unknownCommand(name));
    const { command, arity } = found;
    if (args.length < arity.min || args.length > arity.max)
      return new TidelineError('bad-request', wrongArity(name, arity, args.length));
    try {
      const problem = rejectionOf(command.validate?.(args, record));
      return problem === null ? null : new TidelineError(problem.code, problem.message);
    } catch {
      return null;
    }
  }
}

export const unknownCommand = (name: string): string => `no command ${JSON.stringify(name.slice(0, 64))}`;
