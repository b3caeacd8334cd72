import type ts from 'typescript';
import { CLIENT_PAGE, REFUSED, UNEXPLAINED, VIEWS_PAGE } from './api-outline.js';
import type { PageOutline, SectionOutline } from './api-outline.js';
import { markdownOfComment } from './doc-comments.js';
import { GENERATED, anchorOf, blocks, code, linkTo, table } from './markdown.js';
import { PackageApi, type Call, type Described, type Field } from './package-api.js';

interface Entry extends Described {
  readonly name: string;
  readonly page: PageOutline;
  readonly section: SectionOutline;
}

/** What both `tideline` and `tideline/views` export is described on the first of these pages. */
const PAGES = [VIEWS_PAGE, CLIENT_PAGE];

const INDEXED_METHODS_MIN = 3;

const fileOf = ({ restOf }: SectionOutline): string => `apps/package/src/${restOf}.ts`;
const byName = (a: Entry, b: Entry): number => a.name.localeCompare(b.name, 'en');
const mentionsOf = ({ calls, fields, methods }: Described): ts.Symbol[] =>
  [...calls, ...fields, ...[...methods.values()].flat()].flatMap(({ mentions }) => mentions);

/** docs/reference/client.md and views.md, which link to each other. */
export class ApiPages {
  private readonly api = new PackageApi(
    PAGES.flatMap(({ sections }) => sections.filter(({ restOf }) => restOf).map(fileOf)),
  );
  private readonly entries = new Map<ts.Symbol, Entry>();

  constructor() {
    for (const page of PAGES)
      for (const rest of page.sections.filter(({ restOf }) => restOf))
        for (const [name, symbol] of this.api.exportsOf(fileOf(rest))) this.add(symbol, { name, page, section: rest });
    // The loop also visits the entries that it adds.
    for (const { page, ...entry } of this.entries.values())
      for (const symbol of mentionsOf(entry).filter(({ name }) => !UNEXPLAINED.has(name)))
        this.add(symbol, { name: symbol.name, page, section: page.sections.at(-1)! });
  }

  /** The names of the functions and methods that lack a doc comment. */
  get undocumented(): string[] {
    return [...this.entries.values()].flatMap(({ name, isFunction, calls, methods }) => [
      ...(isFunction && calls[0].comment === '' ? [name] : []),
      ...[...methods].filter(([, [first]]) => first.comment === '').map(([method]) => `${name}.${method}`),
    ]);
  }

  markdownOf(page: PageOutline): string {
    const named = new Set(page.sections.flatMap((section) => this.firstOf(section, page)));
    const contents = page.sections.map((section) => [
      linkTo(section.title),
      this.firstOf(section, page)
        .map((entry) => this.link(entry, page))
        .join(', ') || 'all others, by name',
    ]);
    const sections = page.sections.map((section) => {
      const rest = [...this.entries.values()].filter((entry) => entry.section === section && !named.has(entry));
      const entries = [...this.firstOf(section, page), ...rest.sort(byName)];
      const index = section.first.length > 0 ? '' : entries.map((entry) => this.link(entry, page)).join(' · ');
      return blocks(`## ${section.title}`, index, ...entries.map((entry) => this.entryOf(entry)));
    });
    return `${blocks(`# ${page.title}`, GENERATED, page.lead, table(['section', 'begins with'], contents), ...sections, page.end ?? '')}\n`;
  }

  private add(symbol: ts.Symbol, place: Omit<Entry, keyof Described>): void {
    if (this.entries.has(symbol) || this.api.deprecated.has(symbol)) return;
    this.entries.set(symbol, { ...place, ...this.api.describe(place.name, symbol) });
  }

  private find(name: string, page: PageOutline): Entry | undefined {
    return [...this.entries.values()].find((entry) => entry.name === name && entry.page === page);
  }

  private firstOf({ first }: SectionOutline, page: PageOutline): Entry[] {
    return first.map((name) => {
      const entry = this.find(name, page);
      if (entry === undefined) throw new Error(`api-outline.ts names ${name}, which is not a part of ${page.file}`);
      return entry;
    });
  }

  /** `table` and `Table` would have one anchor, so the function keeps it. */
  private headingOf(entry: Entry): string {
    if (entry.isFunction) return `${entry.name}()`;
    const isTaken = [...this.entries.values()].some(
      ({ name, page, isFunction }) => isFunction && page === entry.page && anchorOf(name) === anchorOf(entry.name),
    );
    return isTaken ? `${entry.name} (type)` : entry.name;
  }

  private link(entry: Entry, from: PageOutline, text: string = entry.name): string {
    return `[${text}](${entry.page === from ? '' : entry.page.file}#${anchorOf(this.headingOf(entry))})`;
  }

  private linkByName(name: string, from: PageOutline): string {
    const entry = this.find(name, from);
    return entry === undefined ? code(name) : this.link(entry, from);
  }

  private mentioned(mentions: readonly ts.Symbol[], owner: Entry): Entry[] {
    return mentions.flatMap((symbol) => this.entries.get(symbol) ?? []).filter((entry) => entry !== owner);
  }

  private comment(text: string, { page }: Entry): string {
    return markdownOfComment(text, (name) => this.linkByName(name, page));
  }

  private callOf({ signature, comment, mentions }: Call, owner: Entry): string {
    const links = this.mentioned(mentions, owner).map((entry) => this.link(entry, owner.page));
    const types = links.length === 0 ? '' : `Types: ${links.join(', ')}`;
    return blocks(`\`\`\`ts\n${signature}\n\`\`\``, this.comment(comment, owner), types);
  }

  private fieldOf({ name, type, comment, mentions }: Field, owner: Entry): string {
    const types = this.mentioned(mentions, owner);
    const text = code(type.replace(/\s+/g, ' ').replace(/(?<=[<(]) (\| )?| (?=[>)])|^\| /g, ''));
    const links = types.map((entry) => this.link(entry, owner.page)).join(', ');
    const isOneType = types.length === 1 && type.replace(/^readonly /, '').startsWith(types[0].name);
    const head = `- **${code(name)}** ${isOneType ? this.link(types[0], owner.page, text) : text + (links && ` (${links})`)}`;
    return comment === '' ? head : `${head}: ${this.comment(comment, owner).replace(/\n(?=.)/g, '\n  ')}`;
  }

  /** Links to the methods of a class or an interface, with those that it inherits. */
  private indexOf(entry: Entry): string {
    const links = new Map<string, string>();
    const refused: string[] = [];
    for (
      let owner: Entry | undefined = entry;
      owner !== undefined;
      owner = owner.base && this.entries.get(owner.base)
    ) {
      refused.push(...(REFUSED.get(owner.name) ?? []));
      for (const method of owner.methods.keys())
        if (!links.has(method) && !refused.includes(method))
          links.set(method, linkTo(`${owner.name}.${method}`, method));
    }
    return links.size < INDEXED_METHODS_MIN ? '' : `Calls: ${[...links.values()].join(' · ')}`;
  }

  private entryOf(entry: Entry): string {
    const { name, comment, calls, fields, methods } = entry;
    return blocks(
      `### ${this.headingOf(entry)}`,
      this.comment(comment, entry),
      ...calls.map((call) => this.callOf(call, entry)),
      this.indexOf(entry),
      fields.map((field) => this.fieldOf(field, entry)).join('\n'),
      ...[...methods]
        .filter(([method]) => !REFUSED.get(name)?.includes(method))
        .map(([method, overloads]) =>
          blocks(`#### ${name}.${method}`, ...overloads.map((call) => this.callOf(call, entry))),
        ),
    );
  }
}
