// Rewrites a snapshot in the format of an earlier cluster version, as a backup for an older client.
//
// Values, versions, idempotency results and tokens have had the same records since stores_version.
// So the result is a new head, a range of the original, and a new tail. It lacks the recent events
// and the newer parts of the catalog, which a restore discards or sets anyway. For a client that
// can't read comments, their records are cut out of the range.
//
// Not thread-safe. It holds the head, the tokens and the versions of one value in memory, and 16
// bytes for each comment that it cuts out.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>

#include "fsm/snapshot/snapshot.h"

namespace cairn::fsm {

class SnapshotDowngrade {
 public:
    struct Result {
        // Returns the offset in the original of the body's byte at `offset`. The body's end is
        // allowed too.
        std::uint64_t original_offset(std::uint64_t offset) const;
        // Removes the comments from the original's bytes that begin at original_offset(offset).
        void cut_comments(std::uint64_t offset, std::string& bytes) const;

        std::string head;
        std::uint64_t body_offset = 0;                        // in the original
        std::uint64_t body_bytes = 0;                         // without the omissions
        std::deque<SnapshotLoader::Omission> omissions = {};  // their offsets include the head
        std::string tail;
        std::string store_name;  // the original's, which the head may lack
    };

    // `version` is at least stores_version. The result has a later one if a token, a user, a
    // suspension or a kept comment needs that.
    explicit SnapshotDowngrade(Version version, bool keeps_comments = false)
        : wanted_(version), keeps_comments_(keeps_comments), version_(version) {}

    // Takes the next `piece_bytes` of the original from offset() on, or all that it has left.
    // After the first piece, fewer bytes are enough. Returns whether it needs more.
    bool feed(std::string_view piece);
    static constexpr std::size_t piece_bytes = catalog_bytes_max + (std::size_t{256} << 10);
    std::uint64_t offset() const { return offset_; }

    // Call these after the last feed(). An error means that the original is invalid.
    const std::optional<std::string>& error() const { return error_; }
    Result& result() { return result_; }

 private:
    bool rewrite_head(std::string_view piece);
    bool finish(const SnapshotLoader::Scanned& scanned);

    const Version wanted_;
    const bool keeps_comments_;
    Version version_;
    std::uint64_t offset_ = 0;
    snapshot::Header header_;
    SnapshotLoader scanner_;  // reads the result, to check it and to compute its digest
    Result result_;
    std::optional<std::string> error_;
};

}  // namespace cairn::fsm
