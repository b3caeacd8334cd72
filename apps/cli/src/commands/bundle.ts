import { resolve } from 'node:path';
import type { Command } from 'commander';
import { countText } from '../output.js';
import { formatOf } from '../session.js';
import { terminalText } from '../terminal-text.js';

interface BundleOptions {
  readonly out: string;
  readonly include?: readonly string[];
}

export const warnOfViews = (message: string): void => console.error(`tideline: ${terminalText(message)}`);

export const registerBundleCommand = (program: Command): void => {
  program
    .command('bundle')
    .description('make a folder that `--views` takes without your repository')
    .argument('<views>', 'a file or folder of declarations, as `tideline start --views` takes it')
    .option('--out <folder>', 'the folder to write; an earlier bundle there is replaced', 'views-bundle')
    .option('--include <paths...>', 'files and folders that the views read without importing them')
    .addHelpText(
      'after',
      `
The bundle has your compiled files, the packages that they import, and the dependencies of these. It is
loaded once outside the repository before it is written. Environment variables are read on the node.
If a package has a compiled addon, make the bundle on a system like the nodes'. An index file brings all that
it exports, so import single files for a smaller bundle.

Import data as JSON, which also works under webpack and --watch. Another file must be read relative to
__dirname or import.meta.url, and be named with --include. Its lack is noticed only if it is read at the load.

start, apply and bundle read views alike:
- Files are resolved and compiled by the nearest tsconfig.app.json, tsconfig.lib.json, tsconfig.build.json or
  tsconfig.json. A workspace package or a referenced project has its own. Types are not checked, so run
  your own build first. Decorators get the metadata of tsc, or of webpack if nest-cli.json chooses that.
  Other settings of a bundler, SWC's and compiler plugins do not apply.
- In a folder, all modules run, except hidden ones, *.spec.* and *.test.*. In its subfolders, those run that
  export something and import tideline/views, also through your other files. The subfolders node_modules,
  dist, coverage, test, tests and __*__ are passed over. A subfolder's file is left out, with a warning, if it
  declares a topic or view of the folder's own files once more.
- --watch follows your sources, imported JSON, configs and workspace packages. Installed packages need a restart.
- Loading may take two minutes, top-level awaits included.`,
    )
    .action(async (views: string, { out, include = [] }: BundleOptions, command: Command) => {
      const { bundleViews } = await import('#view-files');
      const report = await bundleViews({ views: resolve(views), out: resolve(out), include, warn: warnOfViews });
      const { topics, packages, nativePackages } = report;
      if (formatOf(command) === 'json') return console.log(JSON.stringify(report, null, 2));
      const declared = `${countText(topics.length, 'topic')}, ${countText(report.views.length, 'view')}`;
      console.log(terminalText(`${out} has ${declared} and ${countText(packages.length, 'package')}`));
      if (nativePackages.length > 0)
        warnOfViews(`the addons of ${nativePackages.join(', ')} may run only on ${process.platform} ${process.arch}`);
    });
};
