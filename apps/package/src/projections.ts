export * from '#views/package';
