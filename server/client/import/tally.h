// What an import did with its entries, or would do. For the main thread.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "server/client/import/formats.h"
#include "server/client/import/import.h"
#include "server/client/import/plan.h"
#include "server/client/values/change.h"

namespace cairn::client::importing {

class Tally {
 public:
    explicit Tally(const ImportOptions& options) : options_(options) {}

    Format format = Format::cairn;
    std::uint64_t imported = 0;
    std::uint64_t created = 0;   // of those; only a dry run knows
    std::uint64_t replaced = 0;  // the same
    std::uint64_t kept = 0;
    std::uint64_t expired = 0;
    std::uint64_t folders = 0;
    std::vector<std::uint64_t> indexes;  // of the transactions that were applied

    // Another entry with the same name counts instead.
    void count_overruled();
    // The lease of `entry` doesn't exist, or can't take it.
    void leave_out(const Entry& entry, bool lease_exists, const Plan& plan);

    // Prints the summary, and why values were left out. Returns the exit status of the import,
    // which had `exit_status` so far.
    int print_summary(int exit_status) const;

 private:
    struct LeftOut {
        std::string first_name;
        std::uint64_t count = 0;
    };

    std::string summary() const;

    const ImportOptions& options_;
    std::uint64_t repeated_ = 0;
    std::uint64_t lease_expired_ = 0;
    std::uint64_t without_lease_ = 0;
    std::map<std::string, LeftOut> left_out_;  // by what is wrong with the lease; only the first
};

}  // namespace cairn::client::importing
