// Carries out the plan of a restore (restore_plan.h), and plans again when a file is damaged.
//
// For one thread; blocks. The results depend only on the files, so all nodes get the same.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "server/backup/dependencies.h"
#include "server/backup/restore_plan.h"

namespace cairn::server {

struct RestoredCluster {
    LoadedSnapshot backup;                          // the default store
    std::map<fsm::StoreId, LoadedSnapshot> stores;  // the others
};

class BackupReader {
 public:
    // The listing is open, and outlives the reader.
    explicit BackupReader(BackupListing& listing, ShowProgress progress = nullptr,
                          InDoubt in_doubt = InDoubt::refuse)
        : listing_(listing), progress_(progress), in_doubt_(in_doubt) {}

    // Without a moment, these read the newest. They drop the tokens that had expired when the
    // backup ended. The backup of one store ignores the name.
    Expected<LoadedSnapshot> read_store(const std::string& name, const std::optional<Moment>& to);
    // Leaves out the listing's skipped stores. Its error names all stores that can't be read.
    // Without `keeps_stores`, it only checks those besides the default one, which saves memory.
    Expected<RestoredCluster> read_cluster(const std::optional<Moment>& to,
                                           bool keeps_stores = true);

    // The final plans of the stores that were read. Their moments are indexes.
    const std::map<std::string, StorePlan>& plans() const { return plans_; }
    // Warnings for the user, which include the stale stores.
    std::vector<std::string> warnings() const;
    bool has_stale_store() const;

 private:
    Expected<RestorePlan> fetch(const RestoreRequest& request);
    Expected<bool> settle_doubt(const RestoreRequest& request, BackupDirectory& directory,
                                StorePlan& plan) const;
    Expected<LoadedSnapshot> read(const RestoreRequest& request);
    Expected<RestoreRequest> request_stores(const fsm::Catalog& catalog,
                                            const std::optional<Moment>& to);

    BackupListing& listing_;
    const ShowProgress progress_;
    const InDoubt in_doubt_;
    std::map<std::string, StorePlan> plans_;
    std::vector<std::string> warnings_;
};

}  // namespace cairn::server
