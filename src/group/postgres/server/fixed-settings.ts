/** The settings that the guarantees need, and that never change. The command line overrides every file. */
export const FIXED_SETTINGS = {
  unix_socket_permissions: '0700',
  logging_collector: 'off',
  log_destination: 'stderr',
  log_min_messages: 'warning',
  lc_messages: 'C',
  // A login that waits for a lock shows only in the title of its process.
  update_process_title: 'on',
  fsync: 'on',
  wal_level: 'replica',
  wal_log_hints: 'on',
  hot_standby: 'on',
  // One syncfs shortens crash recovery.
  ...(process.platform === 'linux' ? { recovery_init_sync_method: 'syncfs' } : {}),
  // After a crash another member takes over sooner than this one recovers.
  restart_after_crash: 'off',
  wal_retrieve_retry_interval: '100ms',
  // A standby gets WAL from the elected primary and nowhere else, and replays all of it.
  restore_command: '',
  primary_slot_name: '',
  recovery_target_timeline: 'latest',
} as const;
