/** This module lists all mutants. */

import { unreportedMutants } from "./unreported.ts";
import { backupMutants } from "./backups.ts";
import { copyMutants } from "./copies.ts";
import { debounceMutants } from "./debounce.ts";
import { deadLetterMutants } from "./dead_letters.ts";
import { failureDetectorMutants } from "./failure_detector.ts";
import { jobFailureMutants } from "./job_failures.ts";
import { jobModelMutants } from "./job_model.ts";
import { jobOperationMutants } from "./job_operations.ts";
import { leaderFitnessMutants } from "./leader_fitness.ts";
import { jobIdMutants } from "./job_ids.ts";
import { jobSupplyMutants } from "./job_supply.ts";
import { eventMutants } from "./events.ts";
import { searchMutants } from "./search.ts";
import { foundByMixMutants } from "./found_by_mix.ts";
import { keyPromiseMutants } from "./key_promises.ts";
import { diskAdviceMutants } from "./disk_advice.ts";
import { fullDiskMutants } from "./full_disks.ts";
import { livenessMutants } from "./liveness.ts";
import { loadControlMutants } from "./load_control.ts";
import { jobHistoryMutants } from "./job_history.ts";
import { joinMutants } from "./joins.ts";
import { librarySnapshotMutants } from "./library_snapshots.ts";
import { earlyCheckpointMutants } from "./early_checkpoints.ts";
import { bridgeMutants } from "./bridges.ts";
import { certificateMutants } from "./certificates.ts";
import { clockMutants } from "./clocks.ts";
import { firstBatchMutants } from "./first_batches.ts";
import { followerBatchingMutants } from "./follower_batching.ts";
import { jobResultMutants } from "./job_results.ts";
import { jobStepMutants } from "./job_steps.ts";
import { creationRecordMutants } from "./creation_records.ts";
import { journalMutants } from "./journal.ts";
import { largeValueMutants } from "./large_values.ts";
import { leakMutants } from "./leaks.ts";
import { pythonMutants } from "./python.ts";
import { lockMutants } from "./locks.ts";
import { storeBackupMutants } from "./store_backups.ts";
import { valueBackupMutants } from "./value_backups.ts";
import type { Mutant } from "./mutant.ts";
import { salvageMutants } from "./salvage.ts";
import { permissionMutants } from "./permissions.ts";
import { queueMutants } from "./queue.ts";
import { raftMutants } from "./raft.ts";
import { recallMutants } from "./recalls.ts";
import { replicaMutants } from "./replica.ts";
import { restMutants } from "./rest.ts";
import { sqsDeliveryMutants } from "./sqs_delivery.ts";
import { sqsWireMutants } from "./sqs_wire.ts";
import { storageMutants } from "./storage.ts";
import { requestPathMutants } from "./request_path.ts";
import { jobWorkerMutants } from "./job_workers.ts";
import { earlyAdoptionMutants } from "./early_adoption.ts";
import { stepLimitMutants } from "./step_limits.ts";
import { storeMutants } from "./store.ts";
import { storeHttpMutants } from "./store_http.ts";
import { ticketMutants } from "./tickets.ts";
import { transactionMutants } from "./transactions.ts";
import { lostAtWaitsMutants } from "./lost_at_waits.ts";
import { earmarkMutants } from "./earmarks.ts";
import { singletonMutants } from "./singletons.ts";
import { lateCopyMutants } from "./late_copies.ts";
import { workerMutants } from "./workers.ts";
import { workflowVersionMutants } from "./workflow_versions.ts";
import { writeBufferMutants } from "./write_buffers.ts";
import { betweenFeatureMutants } from "./between_features.ts";
import { memoryMutants } from "./memory.ts";

export const MUTANTS: readonly Mutant[] = [
  ...raftMutants,
  ...recallMutants,
  ...storageMutants,
  ...leaderFitnessMutants,
  ...backupMutants,
  ...journalMutants,
  ...creationRecordMutants,
  ...writeBufferMutants,
  ...salvageMutants,
  ...replicaMutants,
  ...clockMutants,
  ...certificateMutants,
  ...firstBatchMutants,
  ...fullDiskMutants,
  ...diskAdviceMutants,
  ...followerBatchingMutants,
  ...joinMutants,
  ...librarySnapshotMutants,
  ...earlyCheckpointMutants,
  ...jobIdMutants,
  ...unreportedMutants,
  ...jobResultMutants,
  ...jobStepMutants,
  ...permissionMutants,
  ...restMutants,
  ...stepLimitMutants,
  ...earlyAdoptionMutants,
  ...jobWorkerMutants,
  ...storeMutants,
  ...storeHttpMutants,
  ...sqsWireMutants,
  ...sqsDeliveryMutants,
  ...transactionMutants,
  ...lateCopyMutants,
  ...lostAtWaitsMutants,
  ...singletonMutants,
  ...earmarkMutants,
  ...jobFailureMutants,
  ...deadLetterMutants,
  ...jobModelMutants,
  ...jobOperationMutants,
  ...jobSupplyMutants,
  ...debounceMutants,
  ...copyMutants,
  ...ticketMutants,
  ...requestPathMutants,
  ...workerMutants,
  ...bridgeMutants,
  ...leakMutants,
  ...memoryMutants,
  ...pythonMutants,
  ...lockMutants,
  ...storeBackupMutants,
  ...valueBackupMutants,
  ...betweenFeatureMutants,
  ...foundByMixMutants,
  ...workflowVersionMutants,
  ...largeValueMutants,
  ...jobHistoryMutants,
  ...loadControlMutants,
  ...failureDetectorMutants,
  ...livenessMutants,
  ...keyPromiseMutants,
  ...eventMutants,
  ...searchMutants,
  ...queueMutants,
];
