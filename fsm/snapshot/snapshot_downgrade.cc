#include "fsm/snapshot/snapshot_downgrade.h"

#include <algorithm>
#include <utility>

namespace cairn::fsm {

bool SnapshotDowngrade::feed(std::string_view piece) {
    const bool is_first = std::exchange(offset_, offset_ + piece.size()) == 0;
    if (is_first) {
        if (!rewrite_head(piece)) {
            error_ = "invalid state: its head can't be read";
            return false;
        }
        scanner_ = SnapshotLoader::scanner();
        scanner_.feed(result_.head);
        piece.remove_prefix(result_.body_offset);
    }
    if (!piece.empty() && scanner_.feed(piece)) {
        return true;
    }
    if (const std::optional<SnapshotLoader::Scanned>& scanned = scanner_.scanned()) {
        return !finish(*scanned);
    }
    LoadFailure failure;
    scanner_.finish(failure);
    error_ = failure.text;
    return false;
}

bool SnapshotDowngrade::rewrite_head(std::string_view piece) {
    const std::optional<snapshot::Head> head = snapshot::split_head(piece);
    const std::optional<Catalog> catalog = head ? Catalog::decode(head->catalog) : std::nullopt;
    server::v1::SnapshotFields fields;
    if (!head || !catalog || !fields.ParseFromString(std::string(head->fields))) {
        return false;
    }
    const Freeze freeze = Freeze::decode(fields);
    version_ = std::max(version_, freeze.suspension.is_suspended ? freeze_version : 0);
    freeze.encode(version_, fields);
    header_ = head->header;
    header_.version = version_;
    result_ = {.body_offset = head->bytes, .store_name = catalog->own_name()};
    snapshot::append_header(header_, result_.head);
    result_.head += head->periods_and_limits;
    result_.head += snapshot::fields_record(fields);
    // A client that can't load the whole state still finds the other stores in the catalog.
    // Users must not come without the bound certificates, and all who read users skip those.
    const std::string older_catalog =
        catalog->downgraded(version_ >= users_version ? version_ : wanted_).encode();
    snapshot::append_catalog_head(older_catalog.size(), result_.head);
    result_.head += older_catalog;
    return true;
}

// Returns false if it has to start again, because the digest begins with the version.
bool SnapshotDowngrade::finish(const SnapshotLoader::Scanned& scanned) {
    if (scanned.tokens_version > version_) {
        version_ = scanned.tokens_version;
        offset_ = 0;
        return false;
    }
    result_.body_bytes = scanned.bytes - result_.head.size();
    snapshot::append_oldest({header_.applied_index}, result_.tail);
    Digest digest = scanned.digest;
    digest.add(result_.tail);
    snapshot::append_footer({header_.values, header_.outcomes, digest.value()}, result_.tail);
    return true;
}

}  // namespace cairn::fsm
