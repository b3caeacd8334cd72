import { readFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import type typescript from 'typescript';
import { nearest } from '../folders.js';
import { shown } from '../view-code.js';
import { isTranspiledByNest, type NestSettings } from './nest-build.js';

/** Nest and Nx build with the first three, where they exist. */
const CONFIG_NAMES = ['tsconfig.app.json', 'tsconfig.lib.json', 'tsconfig.build.json', 'tsconfig.json'];

/** TypeScript's codes for bad syntax, and for an `extends` that leads nowhere. Unknown options may be those of another version. */
const isUnreadable = ({ code }: typescript.Diagnostic): boolean => code < 2000 || [5083, 6053, 18_000].includes(code);

/** The settings with which the application compiles some of its files. */
export interface Project {
  /** They spell out the defaults in which TypeScript 5 and 6 differ. */
  readonly options: typescript.CompilerOptions;
  /** The configs of the projects that it refers to. */
  readonly references: readonly string[];
  /** True if the application's build compiles each file alone, so that the metadata of an imported enum is `Object`. */
  readonly isTranspiled: boolean;
}

const WITHOUT_CONFIG: Project = {
  options: { experimentalDecorators: true, esModuleInterop: true, useDefineForClassFields: true },
  references: [],
  isTranspiled: false,
};

/** Finds and reads the application's `tsconfig.json` files. */
export class Projects {
  /** The configs that were read, also the extended ones. */
  readonly files = new Set<string>();
  /** The configs that could be read only in part, and why. */
  readonly problems: string[] = [];
  private readonly projects = new Map<string, Project>();
  private readonly members = new Map<string, Set<string>>();

  constructor(private readonly ts: typeof typescript) {}

  /** Returns the project of the nearest config. */
  around(file: string): Project {
    const config = nearest(dirname(file), ...CONFIG_NAMES);
    return config === undefined ? WITHOUT_CONFIG : this.within(this.read(config), file);
  }

  /** A package of sources that has no config is compiled by the project that imports it. */
  ofPackage(file: string, importing: Project): Project {
    const first = nearest(dirname(file), ...CONFIG_NAMES, 'package.json');
    return first === undefined || first.endsWith('package.json') ? importing : this.around(file);
  }

  /** A project compiles all that it imports, except the files of the projects that it refers to. */
  within(project: Project, file: string): Project {
    const referred = new Set(project.references);
    for (const config of referred) {
      if (!this.members.has(config))
        this.members.set(config, new Set(this.parse(config, true)?.fileNames.map((name) => resolve(name))));
      if (this.members.get(config)!.has(file)) return this.read(config);
      for (const further of this.read(config).references) referred.add(further);
    }
    return project;
  }

  private read(config: string): Project {
    const known = this.projects.get(config);
    if (known !== undefined) return known;
    const { ts } = this;
    const parsed = this.parse(config, false);
    if (parsed === undefined) return WITHOUT_CONFIG;
    for (const { file, messageText } of ts.getConfigFileParsingDiagnostics(parsed).filter(isUnreadable).slice(0, 1)) {
      const why = ts.flattenDiagnosticMessageText(messageText, ' ').replace(/\.$/, '');
      this.problems.push(`${shown(file?.fileName ?? config)}: ${why}`);
    }
    const project: Project = {
      options: { ...this.defaultsOf(parsed.options, config), ...withoutUnset(parsed.options) },
      references: parsed.projectReferences?.map((each) => resolve(ts.resolveProjectReferencePath(each))) ?? [],
      isTranspiled: this.isTranspiled(config),
    };
    this.projects.set(config, project);
    return project;
  }

  private isTranspiled(config: string): boolean {
    const settings = nearest(dirname(config), 'nest-cli.json');
    if (settings === undefined) return false;
    this.files.add(settings);
    const { config: read = {} } = this.ts.readConfigFile(settings, this.ts.sys.readFile) as { config?: NestSettings };
    return isTranspiledByNest(read, { settings, config });
  }

  private parse(config: string, listsFiles: boolean): typescript.ParsedCommandLine | undefined {
    const { sys, getParsedCommandLineOfConfigFile } = this.ts;
    return getParsedCommandLineOfConfigFile(config, undefined, {
      ...sys,
      readFile: (path) => {
        this.files.add(resolve(path));
        return sys.readFile(path);
      },
      readDirectory: listsFiles ? sys.readDirectory : () => [],
      onUnRecoverableConfigFileDiagnostic: () => undefined,
    });
  }

  private defaultsOf(options: typescript.CompilerOptions, config: string): typescript.CompilerOptions {
    const { ModuleKind, ScriptTarget } = this.ts;
    const installed = nearest(dirname(config), 'node_modules/typescript/package.json');
    const isBefore6 = installed !== undefined && /"version":\s*"[1-5]\./.test(readFileSync(installed, 'utf8'));
    const isModern = !isBefore6 || isForNode(this.ts, options);
    return {
      strict: !isBefore6,
      esModuleInterop: isModern || options.module === ModuleKind.Preserve,
      useDefineForClassFields: options.target === undefined ? isModern : options.target >= ScriptTarget.ES2022,
    };
  }
}

/** Whether `module` is `node16` to `nodenext`, under which a file's format is the one that Node gives it. */
export const isForNode = ({ ModuleKind }: typeof typescript, { module = 0 }: typescript.CompilerOptions): boolean =>
  module >= ModuleKind.Node16 && module <= ModuleKind.NodeNext;

const withoutUnset = (options: typescript.CompilerOptions): typescript.CompilerOptions =>
  Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined));
