import type { LogPorts } from '#command-log';
import { snapshotsDirectoryOf } from '#snapshots';
import { keepRecordDate, versionedViewsOf, withVersions, type VersionedView } from '#views';
import type { LoadedDeclarations } from './exported-declarations.js';
import type { CodeHost } from './releases/code-host.js';
import { readCodeNote, writeCodeNote, type CodeNote } from './releases/code-note.js';
import type { ReleaseLoader } from './releases/release-folders.js';
import type { LoadedCode } from './releases/loaded-code.js';
import { Releases, type ReleasesNode, type SafetyCheck } from './releases/releases.js';
import { NO_CODE, assignVersions, declaredRule, watchRule, type StartRule } from './releases/version-assignment.js';
import { ViewFiles } from './view-files.js';

/** The part of a process's platform that its code is opened with. */
export interface CodeNode extends ReleasesNode {
  readonly options: ReleasesNode['options'] & {
    readonly app: string;
    readonly views: string | null;
    readonly watch: boolean;
    readonly deploys: boolean;
  };
  readonly logger: ReleasesNode['logger'] & { error(message: string): void };
  /** Present if the process is the node's own. */
  readonly errorClaims?: unknown;
}

/** A simulation gives its own code, which it keeps in no files. */
export interface CodeSources {
  readonly files?: LoadedDeclarations;
  readonly loader?: ReleaseLoader;
}

type LastCode = Omit<CodeNote, 'release'>;

const codeOf = (files: LoadedDeclarations, last: LastCode | null, rule: StartRule): LoadedCode => {
  const views = versionedViewsOf(files.definitions);
  const assignment = assignVersions(views, last ?? NO_CODE, rule);
  const definitions = last === null ? files.definitions : withVersions(files.definitions, assignment.versions);
  return { definitions, topics: files.topics, codeHash: files.codeHash, views, ...assignment, release: null };
};

const isStream = ({ kind }: VersionedView): boolean => kind === 'stream';

/**
 * The application's code in one process: the files of `--views`, their later saves under `--watch`, or the releases of `--deploys`. A save
 * is a release to this process alone, which gets its versions and takes over without a trial.
 */
export class NodeCode {
  /** Present under `--deploys`. */
  releases: Releases | null = null;
  private files: ViewFiles | null = null;
  private ofFiles: LoadedCode | null = null;
  /** Whether the data directory has to remember the versions of the files. */
  private isNoted = false;
  /** Whether a stream was edited while the node was down. It first runs under its old version, which alone can hand it over. */
  private hasEditedStream = false;

  private constructor(private readonly node: CodeNode) {}

  /** Returns null if the options name no code. @throws (rejects) TidelineError `bad-option` */
  static async open(node: CodeNode, { files, loader }: CodeSources = {}): Promise<NodeCode | null> {
    const { views, deploys } = node.options;
    if (views === null && files === undefined && !deploys) return null;
    if (node.errorClaims !== undefined) keepRecordDate();
    const code = new NodeCode(node);
    if (deploys) code.releases = await Releases.open(node, () => code.openFiles(files), loader);
    else code.ofFiles = await code.openFiles(files);
    return code;
  }

  get current(): LoadedCode {
    return this.releases?.current ?? this.ofFiles!;
  }

  private async openFiles(given: LoadedDeclarations | undefined): Promise<LoadedCode | null> {
    const { options, machine, logger } = this.node;
    if (options.views !== null) this.files = await ViewFiles.open(options.views, options.watch, logger);
    const files = this.files ?? given;
    if (files === undefined) return null;
    const isHost = options.app !== 'gateway';
    let last: LastCode | null = isHost ? readCodeNote(machine.fs, options.dataDir) : null;
    this.isNoted = isHost && (last !== null || options.watch);
    if (!options.watch || files.codeHash === last?.codeHash) return codeOf(files, last, declaredRule);
    // Nothing tells which code has made the snapshots of a node that has run without `--watch`.
    if (isHost && machine.fs.existsSync(snapshotsDirectoryOf(options.dataDir)))
      last ??= { ...codeOf(files, null, declaredRule), views: [] };
    const code = codeOf(files, last, (change) => {
      if (!isStream(change.view) || change.view.declared > change.before.declared) return watchRule(change);
      this.hasEditedStream ||= change.code !== 'none';
      return null;
    });
    if (!this.hasEditedStream) return code;
    return {
      ...code,
      codeHash: '',
      views: [...code.views.filter((view) => !isStream(view)), ...last!.views.filter(isStream)],
    };
  }

  /** Changes the host's code whenever a release or a save asks for it, until `close`. */
  follow(host: CodeHost, ports: LogPorts, whyUnsafe: SafetyCheck): void {
    if (this.releases !== null) return this.releases.start(ports, host, whyUnsafe);
    this.note(this.current);
    if (!this.node.options.watch) return;
    this.files!.follow(
      {
        changed: (files) => {
          const code = codeOf(files, this.current, files.codeHash === this.current.codeHash ? declaredRule : watchRule);
          host.prepare(code);
          this.note(code);
          host.serve();
          this.ofFiles = code;
        },
        failed: ({ message }) => this.node.logger.error(`${message}; the views and topics stay as they were`),
      },
      { reloadsAtOnce: this.hasEditedStream },
    );
  }

  private note({ views, versions, removed, highest, codeHash }: LoadedCode): void {
    if (this.isNoted)
      writeCodeNote(this.node.machine.fs, this.node.options.dataDir, { views, versions, removed, highest, codeHash });
  }

  close(): void {
    this.files?.stop();
    this.releases?.close();
  }
}
