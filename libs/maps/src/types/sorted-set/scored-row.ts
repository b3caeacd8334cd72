import { varintSize, writeVarint } from '#kernel';
import { compareAt, elementEnd, elementStart, isAscending } from '../elements.js';
import { firstBlockNot, itemsBefore, type Edit, type Row, type RowKind } from '../row.js';
import { MemberIndex } from './member-index.js';
import { SCORE_BYTES, ScoredItems, type ScoredMember } from './scored-items.js';
import { scanWork } from '../scan-work.js';

export const SCORED_ROW: RowKind = {
  elements: 1,
  end: (bytes, at) => elementEnd(bytes, at + SCORE_BYTES),
  mayFollow: (bytes, before, at) => {
    const first = bytes.readDoubleLE(before);
    const second = bytes.readDoubleLE(at);
    return first === second ? isAscending(bytes, before + SCORE_BYTES, at + SCORE_BYTES) : first < second;
  },
  indexOf: (blocks) => MemberIndex.of(blocks),
};

/** The place and score of an item. */
export interface FoundItem {
  readonly block: number;
  readonly from: number;
  readonly to: number;
  /** Index of the item in its block. */
  readonly index: number;
  readonly score: number;
}

export const rankOf = (row: Row, { block, index }: FoundItem): number => itemsBefore(row, block) + index;

const MARKS = 4096;
const markOf = (length: number, last: number): number => (length * 257 + last) & (MARKS - 1);

/** Returns the items of those members that exist, by the member's latin1 text. */
export const itemsOf = (row: Row, members: readonly Buffer[]): Map<string, FoundItem> => {
  const { index } = row;
  if (!(index instanceof MemberIndex))
    return members.length === 1 ? itemOfBlock(row, members[0]) : itemsOfBlock(row, members);
  const found = new Map<string, FoundItem>();
  for (const member of members) {
    for (const score of index.scoresOf(member)) {
      const item = placeOf(row, { member, score });
      if (item.from < item.to) found.set(member.toString('latin1'), item);
    }
  }
  return found;
};

/** Scans a row of one block for a single member, which needs no table. */
const itemOfBlock = ({ blocks: [{ bytes, start }] }: Row, member: Buffer): Map<string, FoundItem> => {
  const found = new Map<string, FoundItem>();
  const { length } = member;
  const itemBytes = SCORE_BYTES + varintSize(length) + length;
  for (let from = start, index = 0; from < bytes.length; index++) {
    const to = elementEnd(bytes, from + SCORE_BYTES);
    // Members often share a prefix, so the last byte is compared first.
    const isCandidate = to - from === itemBytes && (length === 0 || bytes[to - 1] === member[length - 1]);
    if (isCandidate && compareAt(bytes, elementStart(bytes, from + SCORE_BYTES), to, member) === 0)
      return found.set(member.toString('latin1'), { block: 0, from, to, index, score: bytes.readDoubleLE(from) });
    from = to;
  }
  return found;
};

/** Scans a row of one block. Length and last byte rule out most items without a comparison. */
const itemsOfBlock = ({ blocks }: Row, members: readonly Buffer[]): Map<string, FoundItem> => {
  const marks = new Uint8Array(MARKS);
  const wanted = new Set<string>();
  for (const member of members) {
    marks[markOf(member.length, member.at(-1) ?? 0)] = 1;
    wanted.add(member.toString('latin1'));
  }
  const found = new Map<string, FoundItem>();
  const { bytes } = blocks[0];
  for (const item = new ScoredItems(blocks[0]); found.size < wanted.size && item.next();) {
    const { end, memberStart: start } = item;
    if (marks[markOf(end - start, end > start ? bytes[end - 1] : 0)] === 0) continue;
    const name = bytes.toString('latin1', start, end);
    if (wanted.has(name)) found.set(name, { block: 0, from: item.at, to: end, index: item.index, score: item.score });
  }
  return found;
};

/** Returns the item's place. If `to` equals `from`, the item is absent, and this is its insertion point. */
const placeOf = (row: Row, scored: ScoredMember): FoundItem => {
  const { blocks } = row;
  const { member, score } = scored;
  const isUpTo = ({ bytes, start }: Row['blocks'][number]): boolean => {
    const first = bytes.readDoubleLE(start);
    const at = start + SCORE_BYTES;
    return first === score
      ? compareAt(bytes, elementStart(bytes, at), elementEnd(bytes, at), member) <= 0
      : first < score;
  };
  const block = blocks.length === 1 ? 0 : Math.max(0, firstBlockNot(row, isUpTo) - 1);
  const item = new ScoredItems(blocks[block]);
  while (item.next()) {
    const compared = item.compare(scored);
    if (compared < 0) continue;
    return { block, from: item.at, to: compared === 0 ? item.end : item.at, index: item.index, score: scored.score };
  }
  return { block, from: item.end, to: item.end, index: item.index + 1, score: scored.score };
};

const packedItem = ({ member, score }: ScoredMember): Buffer => {
  const bytes = Buffer.allocUnsafe(SCORE_BYTES + varintSize(member.length) + member.length);
  bytes.writeDoubleLE(score, 0);
  member.copy(bytes, writeVarint(bytes, SCORE_BYTES, member.length));
  return bytes;
};

/** Sorts by score, then by bytes. */
export const ordered = (members: readonly ScoredMember[]): ScoredMember[] =>
  [...members].sort((a, b) => (a.score === b.score ? Buffer.compare(a.member, b.member) : a.score < b.score ? -1 : 1));

export const membersIn = ({ blocks }: Pick<Row, 'blocks'>): ScoredMember[] => {
  const members: ScoredMember[] = [];
  for (const block of blocks) {
    for (const item = new ScoredItems(block); item.next();) members.push({ member: item.member, score: item.score });
  }
  scanWork.addElements(members.length);
  return members;
};

/** Returns the edits that insert distinct members in order. Positions refer to the row before any removal. */
export const insertions = (row: Row, members: readonly ScoredMember[]): Edit[] => {
  const ascending = ordered(members);
  if (row.blocks.length > 1) {
    return ascending.map((scored) => {
      const { block, from } = placeOf(row, scored);
      return { block, from, to: from, insert: packedItem(scored) };
    });
  }
  const [only] = row.blocks;
  const edits: Edit[] = [];
  const put = (at: number): void => {
    edits.push({ block: 0, from: at, to: at, insert: packedItem(ascending[edits.length]) });
  };
  for (const item = new ScoredItems(only); edits.length < ascending.length && item.next();) {
    while (edits.length < ascending.length && item.compare(ascending[edits.length]) >= 0) put(item.at);
  }
  while (edits.length < ascending.length) put(only.bytes.length);
  return edits;
};

/** Sorts edits into the order that `changeRow` needs. */
export const inOrder = (edits: readonly Edit[]): Edit[] =>
  [...edits].sort((a, b) => a.block - b.block || a.from - b.from || a.to - b.to);
