/** Writes the file that `tideline declare` prints. The same tables always give the same text. */
import { createHash } from 'node:crypto';
import { comparisonCaveatOf } from '../comparison-caveats.js';
import { isUtc } from '../local-times.js';
import { proposedZoneOf, zoneQuestionOf } from '../zone-checks.js';
import type { DescribedColumn, DescribedReference, DescribedTable, DescribedTables } from './described-tables.js';
import { keepsText, schemaOf } from './field-schemas.js';
import {
  dependsOnZone,
  isCertain,
  isJoinable,
  keyAdviceOf,
  keyFunctionOf,
  needsFieldKeys,
  type KeyPart,
} from './key-functions.js';
import { PREAMBLE_NAMES, Preamble } from './preamble.js';
import { looksSecret } from './secret-columns.js';
import { UniqueNames, camelCaseOf, commentOf, literalOf, propertyOf } from './source-text.js';

export interface DeclarationFile {
  /** It has no line break at its end. */
  readonly source: string;
  /** Each note tells the user of a table, column, join or zone that the file lacks. The file's comments say the same. */
  readonly notes: readonly string[];
}

interface NamedTable extends DescribedTable {
  readonly topic: string;
  readonly variable: string;
  /** The name of each column's field. */
  readonly fields: ReadonlyMap<string, string>;
}

const LINE_CHARS_MAX = 120;
/** A topic's name has at most 128 characters in older clusters, and a number may have to follow. */
const TOPIC_CHARS_MAX = 120;
const HASH_CHARS = 8;

/** The words of JavaScript and of CommonJS, and the imports of this file and of nearly every file that uses it. */
const RESERVED = new Set([
  ...`arguments await break case catch class const continue debugger default delete do else enum eval export extends false finally for
    function globalThis if implements import in instanceof interface let new null package private protected public return static super
    switch this throw true try typeof undefined var void while with yield exports module require groupKey table topic z`.split(
    /\s+/,
  ),
  ...PREAMBLE_NAMES,
]);

/** The schema of these types says all that the name of the type would. */
const PLAIN_TYPE = /^(text|integer|smallint|boolean|character varying.*)$/;

const OMISSIONS = {
  secret: 'looks like a secret',
  generated: 'is generated, and PostgreSQL does not stream it',
  unreadable: 'cannot be read by the role',
};

const HEAD = `// Printed by \`tideline declare\`. Edit it as you like: a node stores only the columns that have a field.
// Amounts and counters are numbers, and times are Dates. Keys and foreign keys keep their texts, so that joins find their rows.
// With onError: 'halt', a read of a view fails while a row of the topic is left out, for example because it no longer fits
// its schema. Without that option, the view would answer without the row.`;

const omissionOf = ({ origin }: DescribedTable, column: DescribedColumn): string | null =>
  looksSecret(column, origin) ? OMISSIONS.secret : column.obstacle && OMISSIONS[column.obstacle];

/** An embedding of pgvector arrives as a text, with about eleven characters for each dimension. */
const sizeRemarkOf = ({ type, sizes }: DescribedColumn): string | null => {
  if (type !== 'vector' && type !== 'halfvec') return null;
  const size = sizes.length === 0 ? '11 bytes for each dimension' : `${Math.ceil((sizes[0] * 11) / 1000)} kB`;
  return `This vector takes about ${size} in each row, in memory and on disk. Delete the field unless a view needs it.`;
};

const columnOf = ({ columns }: DescribedTable, name: string): DescribedColumn =>
  columns.find((each) => each.name === name)!;

/** A node stores the key of every row, so only leaving out the whole topic keeps a secret in the key from being copied. */
const secretKeyOf = (table: DescribedTable): string | undefined =>
  table.keys.find((key) => looksSecret(columnOf(table, key), table.origin));

/** A name without Latin letters becomes its hash, which unlike a number does not depend on the other tables. */
const topicNameOf = (origin: string): string => {
  const name = origin
    .normalize('NFKD')
    .replace(/\p{M}/gu, '')
    .replace(/[^\w.-]+/g, '_')
    .replace(/^_{2,}/, '_')
    .slice(0, TOPIC_CHARS_MAX);
  return /[a-z\d]/i.test(name)
    ? name
    : `table_${createHash('sha256').update(origin).digest('hex').slice(0, HASH_CHARS)}`;
};

/** A stored value may have no member `__proto__`, `constructor` or `prototype`, and the types of objects clash with the other names. */
const fieldsOf = ({ columns }: DescribedTable): Map<string, string> => {
  const names = new UniqueNames(columns.map(({ name }) => name));
  const isTaken = (name: string): boolean => name in Object.prototype || name === 'prototype';
  return new Map(columns.map(({ name }) => [name, isTaken(name) ? names.take(`${name}_`) : name]));
};

class DeclarationWriter {
  private readonly notes: string[] = [];
  private readonly variables = new UniqueNames([...RESERVED]);
  private readonly preamble = new Preamble(this.variables);
  private readonly tables = new Map<string, NamedTable>();
  private usesGroupKey = false;

  constructor(private readonly described: DescribedTables) {
    // Every cluster has the topic `default`, and refuses names that differ only by case.
    const topics = new UniqueNames(['default'], (name) => name.toLowerCase());
    // Where two tables want one name, the table that has it in plain lower case keeps it.
    const rankOf = ({ origin }: DescribedTable): number =>
      topicNameOf(origin) !== origin ? 2 : /[A-Z]/.test(origin) ? 1 : 0;
    for (const table of described.tables.toSorted((one, other) => rankOf(one) - rankOf(other))) {
      const wanted = topicNameOf(table.origin);
      const camel = camelCaseOf(wanted);
      const variable = this.variables.take(RESERVED.has(camel) ? `${camel}Table` : camel);
      this.tables.set(table.origin, { ...table, topic: topics.take(wanted), variable, fields: fieldsOf(table) });
    }
  }

  write(): DeclarationFile {
    const { tables, viewCount, moneyScale } = this.described;
    const views = `${viewCount === 1 ? '1 SQL view' : `${viewCount} SQL views`}, since PostgreSQL logs no changes of a view`;
    const refusals = [...this.described.refusals, ...(viewCount === 0 ? [] : [views])];
    const left = refusals.map((refusal) => `not declared: ${refusal}`);
    const blocks = tables.map(({ origin }) => this.blockOf(this.tables.get(origin)!).join('\n'));
    const definitions = this.preamble.definitions({ lowered: tables[0]?.lowered ?? '', moneyScale });
    const imports = [
      `import { ${this.usesGroupKey ? 'groupKey, ' : ''}topic${this.preamble.uses('pgDecimal') ? ', type DecimalText' : ''} } from 'tideline/views';`,
      `import { z } from 'zod';`,
    ];
    const parts = [
      HEAD,
      imports.join('\n'),
      ...definitions,
      ...blocks,
      refusals.map((each) => commentOf(`Not declared: ${each}`)).join('\n'),
    ];
    return {
      source: parts.filter((part) => part !== '').join('\n\n'),
      notes: [...left, ...this.notes, ...this.zoneNotes()],
    };
  }

  /** A schema can have hundreds of such columns, so one note asks for all of them. */
  private zoneNotes(): string[] {
    const { timeZone, localZones } = this.described;
    const columns = [...this.tables.values()].flatMap((table) =>
      this.timestampsOf(table).map((name) => `${table.origin}.${name}`),
    );
    const question = timeZone === undefined ? zoneQuestionOf(columns, localZones) : null;
    const command = `tideline declare --timezone ${proposedZoneOf(localZones)} prints the option for all topics`;
    return question === null ? [] : [`warning: ${question}. ${command}`];
  }

  private timestampsOf(table: NamedTable): string[] {
    return table.columns
      .filter((column) => column.type === 'timestamp' && this.omissionOf(table, column) === null)
      .map(({ name }) => name);
  }

  private blockOf(table: NamedTable): string[] {
    const secret = secretKeyOf(table);
    const lines = [...this.topicOf(table), ...this.joinsOf(table)];
    if (secret === undefined) return lines;
    const reason = `its key has the column ${literalOf(secret)}, which looks like a secret, and a node stores every key`;
    this.notes.push(`table ${table.origin} is only a comment: ${reason}`);
    return [commentOf(`This topic is a comment, because ${reason}.`), ...lines.map((line) => `// ${line}`.trimEnd())];
  }

  /** Within a topic that is a comment as a whole, the key's columns need no second mark. */
  private omissionOf(table: NamedTable, column: DescribedColumn): string | null {
    return table.keys.includes(column.name) ? null : omissionOf(table, column);
  }

  private topicOf(table: NamedTable): string[] {
    const { origin, columns, fields, keys, comment } = table;
    const renamed = columns
      .filter((column) => fields.get(column.name) !== column.name && this.omissionOf(table, column) === null)
      .map(({ name }) => `${propertyOf(fields.get(name)!)}: ${literalOf(name)}`);
    const { timeZone, localZones } = this.described;
    const timestamps = this.timestampsOf(table);
    const question = timeZone === undefined ? zoneQuestionOf(timestamps, localZones) : null;
    const options = [
      `table: ${literalOf(origin)}`,
      keys.some((key) => needsFieldKeys(columnOf(table, key))) && `keys: 'fields'`,
      timeZone !== undefined && timestamps.length > 0 && `timeZone: ${literalOf(timeZone)}`,
      renamed.length > 0 && `columns: { ${renamed.join(', ')} }`,
    ];
    return [
      ...(comment === null ? [] : [commentOf(literalOf(comment))]),
      commentOf(`The key is ${keys.map(propertyOf).join('/')}.`),
      ...keys.flatMap((key) => keyAdviceOf(columnOf(table, key), this.preamble) ?? []).map(commentOf),
      `export const ${table.variable} = topic(${literalOf(table.topic)}, {`,
      '  value: z.object({',
      ...columns.flatMap((column) => this.fieldOf(table, column)).map((line) => `    ${line}`),
      '  }),',
      ...(question === null ? [] : [`  ${commentOf(`The ${question}.`)}`]),
      `  postgres: { ${options.filter(Boolean).join(', ')} },`,
      `  onError: 'halt',`,
      '});',
    ];
  }

  private fieldOf(table: NamedTable, column: DescribedColumn): string[] {
    const { name, declared, comment } = column;
    const isKey = table.keys.includes(name);
    const field = `${propertyOf(table.fields.get(name)!)}: ${schemaOf(column, isKey, this.preamble)},`;
    const caveat = comparisonCaveatOf(column);
    const sizeRemark = sizeRemarkOf(column);
    const above = [
      ...(comment === null ? [] : [commentOf(literalOf(comment))]),
      ...(sizeRemark === null ? [] : [commentOf(sizeRemark)]),
      ...(caveat === null || (caveat.isMended && !keepsText(column, isKey))
        ? []
        : [commentOf(`This column ${caveat.text}.`)]),
    ];
    const omission = this.omissionOf(table, column);
    if (omission === null) return [...above, PLAIN_TYPE.test(declared) ? field : `${field} ${commentOf(declared)}`];
    this.notes.push(`column ${name} of table ${table.origin} is only a comment: it ${omission}`);
    return [...above, `// ${field} // It ${omission}.`];
  }

  /** Returns the parts of a foreign key in the order of the parent's key, or why no join can follow it. */
  private partsOf(table: NamedTable, { parent: origin, pairs }: DescribedReference): KeyPart[] | string {
    const parent = this.tables.get(origin);
    if (parent === undefined || secretKeyOf(parent) !== undefined) return 'that table is not declared here';
    const owns = new Map(pairs.map(([own, other]) => [other, own]));
    if (!parent.keys.every((key) => owns.has(key))) return 'it refers to other columns than the key; use joinMany';
    const parts = parent.keys.map((key) => ({
      field: table.fields.get(owns.get(key)!)!,
      own: columnOf(table, owns.get(key)!),
      other: columnOf(parent, key),
    }));
    if (parts.some(({ own }) => this.omissionOf(table, own) !== null)) return 'one of its columns has no field';
    const { timeZone, localZones } = this.described;
    const mayBeLocal = timeZone === undefined ? localZones.length > 0 : !isUtc(timeZone);
    if (mayBeLocal && parts.some(dependsOnZone))
      return 'it compares a date with a timestamp that may not be in UTC; give both columns the same type';
    return parts.every(({ other }) => isJoinable(other))
      ? parts
      : "the key has PostgreSQL's text of an array or of JSON";
  }

  private joinsOf(table: NamedTable): string[] {
    const names = new UniqueNames();
    const [members, remarks]: string[][] = [[], []];
    let example: string | undefined;
    const variable = this.variables.take(`${table.variable}To`);
    for (const reference of table.references) {
      const columns = reference.pairs.map(([own]) => own);
      const subject = `the foreign key (${columns.map(propertyOf).join(', ')}) to ${literalOf(reference.parent)}`;
      const remark = (text: string): string => {
        this.notes.push(`table ${table.origin}: ${text}`);
        return commentOf(`${text[0].toUpperCase()}${text.slice(1)}.`);
      };
      const parts = this.partsOf(table, reference);
      if (typeof parts === 'string') {
        remarks.push(remark(`no join follows ${subject}, because ${parts}`));
        continue;
      }
      const parent = this.tables.get(reference.parent)!.variable;
      const isOnly = table.references.filter((each) => each.parent === reference.parent).length === 1;
      const name = names.take(
        isOnly ? parent : camelCaseOf(`${parent} by ${parts.map(({ own }) => own.name).join(' ')}`),
      );
      const [head, body] = keyFunctionOf(parts, this.preamble);
      if (parts.length > 1 && secretKeyOf(table) === undefined) this.usesGroupKey = true;
      if (!parts.every(isCertain))
        members.push(remark(`a join by ${subject} misses a row whose key is equal but has another text`));
      const line = `${name}: ${head} ${body},`;
      members.push(...(`  ${line}`.length <= LINE_CHARS_MAX ? [line] : [`${name}: ${head}`, `  ${body},`]));
      example ??= `table(${table.variable}).join(table(${parent}), ${variable}.${name}, …)`;
    }
    const object = [
      `// The foreign keys, as in ${example}.`,
      `export const ${variable} = {`,
      ...members.map((line) => `  ${line}`),
      '};',
    ];
    const lines = [...(example === undefined ? [] : object), ...remarks];
    return lines.length === 0 ? [] : ['', ...lines];
  }
}

export const declarationFileOf = (described: DescribedTables): DeclarationFile =>
  new DeclarationWriter(described).write();
