import type { DynamicModule } from '@nestjs/common';
import { ModulesContainer } from '@nestjs/core';
import type { Module } from '@nestjs/core/injector/module.js';

const placeImportsBehind = (module: Module): void => {
  for (const imported of module.imports) {
    if (imported.isGlobal) continue;
    imported.distance = Math.max(imported.distance, module.distance + 1);
    placeImportsBehind(imported);
  }
};

/**
 * A node's modules must start after those that they import, and its platform must stop after all modules of the application. Nest 11 and
 * later do that. Nest 10 runs every hook in the order of falling distance, which it may underrate for a module that is imported twice.
 */
export const withHookOrder = (node: DynamicModule, platform: DynamicModule): DynamicModule => {
  const useFactory = (modules: ModulesContainer): void => {
    const [ofNode, ofPlatform] = [node, platform].map(({ module }) =>
      [...modules.values()].find(({ metatype }) => metatype === module)!,
    );
    // Nest 11 and later give a global module this distance.
    if (ofPlatform.distance === Number.MAX_VALUE) return;
    placeImportsBehind(ofNode);
    ofPlatform.distance = -1;
  };
  const order = { provide: Symbol('hook order'), inject: [ModulesContainer], useFactory };
  return { ...node, providers: [...(node.providers ?? []), order] };
};
