import {
  NO_NODE,
  NO_OFFSET,
  TidelineError,
  asNodeId,
  nodeOfCopy,
  type Clock,
  type GroupId,
  type NodeId,
  type Program,
  type Scheduler,
} from '#kernel';
import type { Group, ReplicaNode } from '#replica';
import { isNoSpace, type CopyFolder, type DataDirectory } from '#storage';
import type { ClusterMetadata } from './metadata.js';
import { keptCopies } from './places.js';
import type { Place } from './records.js';

/** Interval at which a voter of a new group campaigns again until the group has its first leader. */
const FIRST_ELECTION_RETRY_MS = 50;
/** When a voter has not been elected within this time, the next one campaigns, too. */
const FIRST_ELECTION_TURN_MS = 500;
/** Attempts after which the group is left to its election timeout. */
const FIRST_ELECTION_TRIES = 20;
/** A log that cannot be created because the disk is full is tried again after this time. */
const NO_SPACE_RETRY_MS = 1000;

/** The parts of a log node that the metadata is read from and applied to. */
export interface MetadataParts {
  readonly node: ReplicaNode;
  /** Group 0 of the node. */
  readonly group: Group;
  readonly directory: DataDirectory;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** The program that this node runs. */
  readonly program: Program;
  /** Called when the cluster has a level that the program does not understand: nothing more is opened on this node. */
  readonly onOutdated: (error: TidelineError) => void;
  /** Called when the log of a partition cannot be opened. The other partitions keep running. */
  readonly onOpenFailed: (copy: CopyFolder, error: TidelineError) => void;
}

/** A copy that is to be opened. */
interface Opening extends CopyFolder {
  /** Voters that the partition's log began with. */
  readonly first: readonly NodeId[];
}

/**
 * Opens, closes and deletes this node's copies as the committed metadata says. A partition has one open copy at a time. Only one copy is
 * opened per turn of the event loop, since opening waits for the disk.
 */
export class HostedCopies {
  /** Names of copies that are open, wait to be, or are lost. */
  private readonly opened = new Map<GroupId, NodeId>();
  /** Names of copies whose logs could not be opened. */
  readonly lost = new Map<GroupId, NodeId>();
  /** Names of copies that are being closed. */
  private readonly closing = new Map<GroupId, NodeId>();
  private readonly waiting: Opening[] = [];
  /** The callers that wait for each group in `waiting`. */
  private readonly openListeners = new Map<GroupId, (() => void)[]>();
  /** Whether a new copy is waiting for an earlier copy of its partition to close. */
  private isBehind = false;
  /** The copies that the metadata name up to this offset are open or wait to be. */
  private followedUpTo = NO_OFFSET;
  /** Whether logs have been created since the directory recorded `createdUpTo`. */
  private isNoteDue = false;
  private closed = false;
  private cancelRetry: (() => void) | null = null;

  constructor(
    private readonly parts: MetadataParts,
    private readonly metadata: ClusterMetadata,
    /** Called when no copy waits to be opened any more. */
    private readonly allOpened: () => void,
  ) {}

  get isOpening(): boolean {
    return this.waiting.length > 0;
  }

  /** Resolves once this node has tried to open the group, or stops. Returns null if the group is not waiting to be opened. */
  opening(group: GroupId): Promise<void> | null {
    const listeners = this.openListeners.get(group);
    return listeners === undefined ? null : new Promise((resolve) => listeners.push(resolve));
  }

  private endWaitFor(group: GroupId): void {
    for (const listener of this.openListeners.get(group) ?? []) listener();
    this.openListeners.delete(group);
  }

  /** Opens and closes copies after a change of the metadata, which must include every change that this node has acted on before. */
  follow(): void {
    const { places, offset } = this.metadata;
    const wasOpening = this.isOpening;
    for (const [group, name] of this.opened)
      if (this.nameHere(group, places.get(group)) !== name) this.closeCopy(group);
    this.isBehind = false;
    for (const [group, place] of places) {
      const name = this.nameHere(group, place);
      if (name === undefined || this.opened.has(group)) continue;
      if (this.closing.has(group)) this.isBehind = true;
      else {
        this.opened.set(group, name);
        if (!this.openListeners.has(group)) this.openListeners.set(group, []);
        this.waiting.push({ group, name, first: place.first });
      }
    }
    for (const group of this.opened.keys()) this.revive(group);
    this.removeFolders();
    this.followedUpTo = offset;
    if (!wasOpening) this.openNext();
  }

  /** Revives this copy if the metadata says so, unless its log has reached the revival's term, which shows that it has been revived. */
  private revive(id: GroupId): void {
    const group = this.parts.node.group(id);
    const revived = this.metadata.places.get(id)?.revived;
    if (group === undefined || revived?.copy !== group.name || group.lastTerm >= revived.term) return;
    group.revive(revived.term);
  }

  /** The copy of the partition that this node is to have open: the newest, when an earlier one is lost. */
  private nameHere(group: GroupId, place: Place | undefined): NodeId | undefined {
    const { nodeId } = this.parts.node;
    const names = place === undefined ? [] : keptCopies(place).filter((name) => nodeOfCopy(name) === nodeId);
    const open = this.opened.get(group);
    if (open !== undefined && names.includes(open) && !this.lost.has(group)) return open;
    return names.length === 0 ? undefined : asNodeId(Math.max(...names));
  }

  private closeCopy(group: GroupId): void {
    this.closing.set(group, this.opened.get(group)!);
    this.opened.delete(group);
    this.lost.delete(group);
    this.parts.node.closeGroup(group, () => {
      this.closing.delete(group);
      if (this.closed) return;
      this.removeFolders();
      if (this.isBehind) this.follow();
    });
  }

  private readonly openNext = (): void => {
    if (this.closed) return;
    const next = this.waiting.at(0);
    // The copy may have been closed meanwhile.
    if (next !== undefined && this.opened.get(next.group) === next.name) this.open(next);
    if (next !== undefined) this.endWaitFor(next.group);
    this.waiting.shift();
    if (this.isOpening) this.parts.scheduler.defer(this.openNext);
    else {
      if (this.isNoteDue && !this.isBehind && this.cancelRetry === null) this.noteCreated();
      this.allOpened();
    }
  };

  private noteCreated(): void {
    try {
      this.parts.directory.noteCreated(this.followedUpTo);
      this.isNoteDue = false;
    } catch (error) {
      // On a full disk the note is written after the next topic.
      if (!isNoSpace(error)) throw error;
    }
  }

  /** Deletes the folders of copies that the metadata do not name any more, also of those that were closed before the last start. */
  private removeFolders(): void {
    const { directory } = this.parts;
    if (this.closed) return;
    for (const copy of directory.copies())
      if (!this.metadata.keeps(copy) && this.closing.get(copy.group) !== copy.name) directory.removeCopy(copy);
  }

  private open({ group: id, name, first }: Opening): void {
    const { node, scheduler, directory } = this.parts;
    const copy = { group: id, name };
    const path = directory.groupDirectory(id, name);
    try {
      if (!directory.hasCopy(copy)) {
        if (this.metadata.copyNamedAt(id, name)! <= directory.createdUpTo) throw lost(path);
        this.isNoteDue = true;
      }
      const onLost = (error: TidelineError): void => this.lose(copy, error);
      const group = node.openGroup({ ...copy, directory: path, bootstrapVoters: first, onLost });
      if (group !== null && first.includes(name)) this.electFirstLeader(group, first);
      this.revive(id);
    } catch (error) {
      if (error instanceof TidelineError) this.lose(copy, error);
      else if (isNoSpace(error)) {
        this.opened.delete(id);
        this.cancelRetry ??= scheduler.after(NO_SPACE_RETRY_MS, () => {
          this.cancelRetry = null;
          this.follow();
        });
      } else throw error;
    }
  }

  private lose(copy: CopyFolder, error: TidelineError): void {
    // The copy may have been closed meanwhile.
    if (this.closed || this.opened.get(copy.group) !== copy.name) return;
    this.lost.set(copy.group, copy.name);
    this.parts.onOpenFailed(copy, error);
  }

  /**
   * A new group has had no leader, so its voters need not wait for an election timeout. They take turns in an order that depends on the
   * group's number, which spreads the leaders. A voter that has not opened the group yet does not answer, so the campaign is repeated.
   */
  private electFirstLeader(group: Group, voters: readonly NodeId[]): void {
    const { node, scheduler } = this.parts;
    const turn = (voters.indexOf(node.nodeId) - (group.id % voters.length) + voters.length) % voters.length;
    let tries = FIRST_ELECTION_TRIES;
    const campaign = (): void => {
      const isNew = group.lastOffset === NO_OFFSET && group.leader === NO_NODE;
      if (this.closed || !isNew || !this.opened.has(group.id) || tries-- === 0) return;
      // A candidate is waiting for its own vote to be durable; a new campaign would only delay that.
      if (group.status().role !== 'candidate') group.campaign();
      scheduler.after(FIRST_ELECTION_RETRY_MS, campaign);
    };
    if (turn === 0) campaign();
    else scheduler.after(turn * FIRST_ELECTION_TURN_MS, campaign);
  }

  close(): void {
    this.closed = true;
    this.cancelRetry?.();
    for (const group of this.openListeners.keys()) this.endWaitFor(group);
  }
}

/** The error for a missing log. An empty log in its place would vote and acknowledge against its earlier promises. */
const lost = (path: string): TidelineError =>
  new TidelineError(
    'storage-damaged',
    `${path} is missing. What this node acknowledged of the partition and how it voted was there, so it takes no part in it: it is replaced by a new replica`,
    { details: { directory: path } },
  );
