#include "fsm/stores/catalog.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "cairn/server/v1/command.pb.h"
#include "fsm/access/tokens.h"
#include "fsm/legacy_encoding.h"
#include "fsm/snapshot/snapshot_format.h"

namespace cairn::fsm {
namespace {

// With this many, every name counts as used.
constexpr std::size_t former_names_max = 10'000;
constexpr std::size_t reservations_max = 256;
constexpr std::size_t client_addresses_bytes_max = catalog_bytes_max / 4;
constexpr std::size_t ancestors_max = 1000;
constexpr std::string_view ancestors_extension = "ancestors";
constexpr std::string_view certificates_extension = "certificates";
constexpr std::string_view certificate_names_extension = "certificate_names";

bool is_known_extension(const server::v1::Extension& extension) {
    return extension.name() == ancestors_extension || extension.name() == certificates_extension ||
           extension.name() == certificate_names_extension;
}

void add_extension(std::string_view name, std::string content, server::v1::Catalog& message) {
    server::v1::Extension& extension = *message.add_extensions();
    extension.set_name(std::string(name));
    extension.set_content(std::move(content));
}

// Returns nullopt unless `bytes` are the message's usual encoding. The result lacks the extensions
// that this release skips.
std::optional<server::v1::Catalog> parse_catalog(std::string_view bytes) {
    server::v1::Catalog message;
    if (bytes.size() > catalog_bytes_max ||
        !message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) ||
        message.SerializeAsString() != bytes) {
        return std::nullopt;
    }
    auto& extensions = *message.mutable_extensions();
    const auto is_skipped = [](const auto& each) {
        return !is_known_extension(each) && !each.is_critical();
    };
    extensions.erase(std::remove_if(extensions.begin(), extensions.end(), is_skipped),
                     extensions.end());
    return message;
}

std::uint64_t hash_of_catalog_name(std::string_view name) {
    Digest digest;
    digest.add(name);
    return digest.value();
}

StoreEntry entry_of(const server::v1::Store& store) {
    return {store.id(),      store.name(),        store.max_bytes(),
            store.founder(), store.founding_id(), store.replaces()};
}

BoundCertificates certificates_of(const server::v1::BoundCertificates& message) {
    return {{message.ids().begin(), message.ids().end()}, message.is_complete()};
}

bool is_valid_entry(const StoreEntry& store) {
    return store.id > default_store_id && is_store_name(store.name) &&
           store.name != default_store_name;
}

}  // namespace

bool is_store_name(std::string_view name) {
    constexpr std::size_t bytes_max = 63;
    return !name.empty() && name.size() <= bytes_max && name.front() != '-' && name.back() != '-' &&
           name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-") ==
               std::string_view::npos;
}

std::uint64_t BoundCertificates::id_of(std::string_view common_name) {
    return hash_of_catalog_name(common_name);
}

BoundCertificates BoundCertificates::of(const TokenTable& tokens) {
    BoundCertificates found;
    tokens.for_each_certificate([&](const auto& each) { found.ids.push_back(id_of(each.first)); });
    std::ranges::sort(found.ids);
    return found;
}

bool BoundCertificates::has(std::string_view common_name) const {
    return std::ranges::binary_search(ids, id_of(common_name));
}

bool BoundCertificates::is_of_user(std::string_view common_name, const TokenTable& cluster) const {
    return cluster.users().find_user(common_name) != nullptr && !has(common_name);
}

void BoundCertificates::apply(const server::v1::CertificateChange& change) {
    std::set<std::uint64_t> changed;
    for (const std::string& name : change.names()) {
        changed.insert(id_of(name));
    }
    const auto is_changed = [&changed](std::uint64_t id) { return changed.contains(id); };
    std::erase_if(released, is_changed);
    if (change.action() == server::v1::CertificateChange::RELEASE) {
        std::erase_if(ids, is_changed);
        std::erase_if(names, [&](const std::string& name) { return is_changed(id_of(name)); });
        released.insert(released.end(), changed.begin(), changed.end());
        std::ranges::sort(released);
        return;
    }
    constexpr std::size_t framing_bytes = 3;  // of an encoded name
    std::size_t bytes = 0;
    for (const std::string& name : names) {
        bytes += name.size() + framing_bytes;
    }
    for (const std::string& name : change.names()) {
        if (bytes + name.size() + framing_bytes <= names_bytes_max && names.insert(name).second) {
            bytes += name.size() + framing_bytes;
        }
    }
}

void BoundCertificates::add(const BoundCertificates& more) {
    std::vector<std::uint64_t> added = more.ids;
    std::erase_if(added,
                  [this](std::uint64_t id) { return std::ranges::binary_search(released, id); });
    std::ranges::sort(added);
    const std::vector<std::uint64_t> old = std::exchange(ids, {});
    std::ranges::merge(old, added, std::back_inserter(ids));
    ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
    is_complete = is_complete || more.is_complete;
}

void BoundCertificates::encode(server::v1::BoundCertificates& message) const {
    message.mutable_ids()->Add(ids.begin(), ids.end());
    message.set_is_complete(is_complete);
}

void encode_client_addresses(const ClientAddresses& addresses,
                             server::v1::ClientAddresses& message) {
    for (const auto& [id, address] : addresses) {
        server::v1::ClientAddresses::Member& added = *message.add_members();
        added.set_id(id);
        added.set_http_address(address.http_address);
        added.set_etcd_url(address.etcd_url);
    }
}

Version version_of(const server::v1::StoreCommand& command) {
    if (command.has_certificate_change()) {
        return certificate_owners_version;
    }
    if (command.has_certificates()) {
        return bound_certificates_version;
    }
    if (command.has_client_addresses()) {
        return client_addresses_version;
    }
    if (command.has_saved_backups() || command.has_own_name()) {
        return cluster_backup_version;
    }
    const bool is_newer = command.has_finish_deletion() || command.has_reserve() ||
                          command.has_release() || command.stores_max() != 0 ||
                          command.keeps_max_bytes();
    return is_newer ? freeze_version : stores_version;
}

const StoreEntry* Catalog::find(StoreId id) const {
    const auto found = stores_.find(id);
    return found == stores_.end() ? nullptr : &found->second;
}

const StoreEntry* Catalog::find(std::string_view name) const {
    const auto found = std::ranges::find_if(stores_, [name](const auto& each) {
        return each.second.is_published() && each.second.name == name;
    });
    return found == stores_.end() ? nullptr : &found->second;
}

bool Catalog::was_name_used(std::string_view name) const {
    return former_names_.size() == former_names_max || find(name) != nullptr ||
           std::ranges::binary_search(former_names_, hash_of_catalog_name(name));
}

bool Catalog::has_ancestor(std::uint64_t founding_id) const {
    return std::ranges::count(ancestors_, founding_id) > 0 ||
           legacy::has_ancestor(former_names_, founding_id);
}

void Catalog::add_ancestor(std::uint64_t founding_id, Version version) {
    if (founding_id == 0 || has_ancestor(founding_id)) {
        return;
    }
    if (version < extensions_version) {
        return legacy::add_ancestor(former_names_, former_names_max, founding_id);
    }
    if (ancestors_.size() == ancestors_max) {
        ancestors_.erase(ancestors_.begin());
    }
    ancestors_.push_back(founding_id);
}

std::optional<std::int64_t> Catalog::backup_time_ns(StoreId store) const {
    const auto found = backup_times_ns_.find(store);
    return found == backup_times_ns_.end() ? std::nullopt : std::optional(found->second);
}

void Catalog::record_backups(const server::v1::SavedBackups& saved, std::int64_t utc_ns) {
    constexpr std::int64_t millisecond_ns = 1'000'000;
    for (const server::v1::SavedBackups::Backup& backup : saved.backups()) {
        if ((backup.store() != default_store_id && find(backup.store()) == nullptr) ||
            std::cmp_greater_equal(backup.age_ms(), utc_ns / millisecond_ns)) {
            continue;
        }
        std::int64_t& time_ns = backup_times_ns_[backup.store()];
        // A time in the future comes from a clock that was wrong.
        time_ns = std::max(time_ns > utc_ns ? 0 : time_ns,
                           utc_ns - static_cast<std::int64_t>(backup.age_ms()) * millisecond_ns);
    }
}

Catalog Catalog::without_labels() const {
    Catalog copy = *this;
    // Stored digests have the ancestors in their old encoding.
    for (const std::uint64_t ancestor : std::exchange(copy.ancestors_, {})) {
        copy.add_ancestor(ancestor, extensions_version - 1);
    }
    copy.certificates_ = {};
    copy.client_addresses_.clear();
    copy.backup_times_ns_.clear();
    copy.own_name_.clear();
    return copy;
}

Output Catalog::set_client_addresses(const server::v1::ClientAddresses& message) {
    if (message.ByteSizeLong() > client_addresses_bytes_max) {
        return {.status = Status::invalid};
    }
    client_addresses_.clear();
    for (const server::v1::ClientAddresses::Member& member : message.members()) {
        client_addresses_[member.id()] = {member.http_address(), member.etcd_url()};
    }
    return {};
}

Output Catalog::run(const server::v1::StoreCommand& command, Index index) {
    if (command.has_client_addresses()) {
        return set_client_addresses(command.client_addresses());
    }
    if (command.has_own_name()) {
        own_name_ = command.own_name();
        return {.status = is_store_name(own_name_) ? Status::ok : Status::invalid};
    }
    if (command.has_create()) {
        StoreEntry store = entry_of(command.create());
        store.id = index;
        return create(std::move(store), command.stores_max() == 0
                                            ? stores_max
                                            : std::min(stores_max, command.stores_max()));
    }
    if (command.has_reserve()) {
        return reserve(index, {command.reserve().store(), command.reserve().certificate()});
    }
    if (command.has_release()) {
        return release(command);
    }
    if (command.has_finish_deletion()) {
        remove(command.finish_deletion());
        return {};
    }
    if (command.has_leaving_member()) {
        leaving_member_ = command.leaving_member();
        return {};
    }
    const bool is_for_published = command.has_update() || command.has_remove();
    const auto found = stores_.find(
        std::max({command.update().id(), command.remove(), command.publish(), command.abandon()}));
    if (found == stores_.end() || found->second.is_published() != is_for_published) {
        return {.status = Status::not_found};
    }
    if (command.has_publish()) {
        return publish(found->second, command.keeps_max_bytes());
    }
    if (command.has_update()) {
        found->second.max_bytes = command.update().max_bytes();
    } else {
        remove(found->first);
    }
    return {};
}

Output Catalog::create(StoreEntry store, std::size_t count_max) {
    if (!is_valid_entry(store) || store.is_published()) {
        return {.status = Status::invalid};
    }
    const StoreEntry* const existing = find(store.name);
    if (existing != nullptr && existing->id != store.replaces) {
        return {.status = Status::already_exists, .index = existing->id};
    }
    // A cluster with the most stores can still replace some.
    constexpr std::size_t replacements_max = 16;
    if (stores_.size() >= (existing != nullptr ? stores_max + replacements_max : count_max)) {
        return {.status = Status::store_full};
    }
    stores_.emplace(store.id, std::move(store));
    return {};
}

Output Catalog::publish(StoreEntry& store, bool keeps_max_bytes) {
    if (const StoreEntry* const existing = find(store.name)) {
        if (existing->id != store.replaces) {
            return {.status = Status::already_exists, .index = existing->id};
        }
        store.max_bytes = keeps_max_bytes ? existing->max_bytes : store.max_bytes;
        remove(existing->id);
    } else if (store.replaces != 0) {
        return {.status = Status::not_found};  // its tokens must not come back
    }
    store.founder = 0;
    store.replaces = 0;
    release_all_of(store.id);
    return {};
}

bool Catalog::can_reserve(std::string_view certificate) const {
    const auto overlaps = [certificate](const auto& each) {
        const std::string& other = each.second.certificate;
        return certificate.empty() || other.empty() || other == certificate;
    };
    return reservations_.size() < reservations_max && std::ranges::none_of(reservations_, overlaps);
}

Output Catalog::reserve(Index index, Reservation reservation) {
    if (reservation.certificate.size() > token_certificate_bytes_max) {
        return {.status = Status::invalid};
    }
    if (reservation.store != default_store_id && find(reservation.store) == nullptr) {
        return {.status = Status::not_found};
    }
    if (!can_reserve(reservation.certificate)) {
        return {.status = Status::conflict};
    }
    reservations_.emplace(index, std::move(reservation));
    return {};
}

Output Catalog::release(const server::v1::StoreCommand& command) {
    const server::v1::CertificateChange& change = command.certificate_change();
    // Without the reservation, a store may have bound the name since the node looked.
    if (reservations_.erase(command.release()) == 0 && !change.is_replayed() &&
        change.action() == server::v1::CertificateChange::RELEASE) {
        return {.status = Status::conflict};
    }
    if (command.has_certificate_change()) {
        certificates_.apply(change);
    }
    certificates_.add(certificates_of(command.certificates()));
    const std::size_t count = certificates_.ids.size() + certificates_.released.size();
    return {.status = count <= BoundCertificates::ids_max ? Status::ok : Status::store_full};
}

void Catalog::release_all_of(StoreId store) {
    std::erase_if(reservations_, [store](const auto& each) { return each.second.store == store; });
}

void Catalog::remove(StoreId id) {
    release_all_of(id);
    backup_times_ns_.erase(id);
    const auto removed = stores_.extract(id);
    if (removed && removed.mapped().is_published() && !was_name_used(removed.mapped().name)) {
        const std::uint64_t hash = hash_of_catalog_name(removed.mapped().name);
        former_names_.insert(std::ranges::lower_bound(former_names_, hash), hash);
    }
    // A founding with this name may have chosen lower indexes than this store has reached. As the
    // replacement of a store that is gone, it can't be published.
    for (auto& [other, store] : stores_) {
        if (removed && removed.mapped().is_published() && store.name == removed.mapped().name) {
            store.replaces = id;
        }
    }
}

void Catalog::end_changes() {
    std::erase_if(stores_, [](const auto& each) { return !each.second.is_published(); });
    leaving_member_ = 0;
    certificates_.is_complete = false;  // the stores may be from a later moment
    certificates_.released.clear();     // and may have bound these again
    reservations_.clear();
    client_addresses_.clear();
    backup_times_ns_.clear();
}

std::string Catalog::encode() const {
    server::v1::Catalog message;
    for (const auto& [id, store] : stores_) {
        server::v1::Store& added = *message.add_stores();
        added.set_id(id);
        added.set_name(store.name);
        added.set_max_bytes(store.max_bytes);
        added.set_founder(store.founder);
        added.set_founding_id(store.founding_id);
        added.set_replaces(store.replaces);
    }
    for (const auto& [index, reservation] : reservations_) {
        server::v1::Reservation& added = *message.add_reservations();
        added.set_index(index);
        added.set_store(reservation.store);
        added.set_certificate(reservation.certificate);
    }
    for (const auto& [store, utc_ns] : backup_times_ns_) {
        server::v1::Catalog::BackupTime& added = *message.add_backup_times();
        added.set_store(store);
        added.set_utc_ns(utc_ns);
    }
    if (!client_addresses_.empty()) {
        encode_client_addresses(client_addresses_, *message.mutable_client_addresses());
    }
    if (!ancestors_.empty()) {
        server::v1::Ancestors content;
        content.mutable_founding_ids()->Add(ancestors_.begin(), ancestors_.end());
        add_extension(ancestors_extension, content.SerializeAsString(), message);
    }
    if (!certificates_.ids.empty() || certificates_.is_complete) {
        server::v1::BoundCertificates content;
        certificates_.encode(content);
        add_extension(certificates_extension, content.SerializeAsString(), message);
    }
    if (!certificates_.names.empty() || !certificates_.released.empty()) {
        server::v1::CertificateNames content;
        content.mutable_names()->Add(certificates_.names.begin(), certificates_.names.end());
        content.mutable_released()->Add(certificates_.released.begin(),
                                        certificates_.released.end());
        add_extension(certificate_names_extension, content.SerializeAsString(), message);
    }
    message.set_own_name(own_name_);
    message.set_leaving_member(leaving_member_);
    message.mutable_former_names()->Add(former_names_.begin(), former_names_.end());
    return message.SerializeAsString();
}

bool Catalog::needs_later_release(std::string_view bytes) {
    const std::optional<server::v1::Catalog> message = parse_catalog(bytes);
    return message && !std::all_of(message->extensions().begin(), message->extensions().end(),
                                   is_known_extension);
}

bool Catalog::decode_extension(std::string_view name, const std::string& content) {
    server::v1::Ancestors ancestors;
    server::v1::BoundCertificates certificates;
    if (name == ancestors_extension && ancestors.ParseFromString(content)) {
        ancestors_.assign(ancestors.founding_ids().begin(), ancestors.founding_ids().end());
        return true;
    }
    if (server::v1::CertificateNames names;
        name == certificate_names_extension && names.ParseFromString(content)) {
        certificates_.names = {names.names().begin(), names.names().end()};
        certificates_.released.assign(names.released().begin(), names.released().end());
        return std::ranges::is_sorted(certificates_.released);
    }
    const bool is_valid = name == certificates_extension && certificates.ParseFromString(content);
    certificates_.add(certificates_of(certificates));
    return is_valid;
}

std::optional<Catalog> Catalog::decode(std::string_view bytes) {
    const std::optional<server::v1::Catalog> parsed = parse_catalog(bytes);
    if (!parsed) {
        return std::nullopt;
    }
    const server::v1::Catalog& message = *parsed;
    Catalog catalog;
    for (const server::v1::Store& each : message.stores()) {
        StoreEntry store = entry_of(each);
        if (!is_valid_entry(store) ||
            (store.is_published() && catalog.find(store.name) != nullptr)) {
            return std::nullopt;
        }
        catalog.stores_.emplace(store.id, std::move(store));
    }
    for (const server::v1::Reservation& each : message.reservations()) {
        if (catalog.reserve(each.index(), {each.store(), each.certificate()}).status !=
            Status::ok) {
            return std::nullopt;
        }
    }
    for (const server::v1::Catalog::BackupTime& each : message.backup_times()) {
        catalog.backup_times_ns_[each.store()] = std::max<std::int64_t>(each.utc_ns(), 0);
    }
    if (catalog.set_client_addresses(message.client_addresses()).status != Status::ok) {
        return std::nullopt;
    }
    for (const server::v1::Extension& extension : message.extensions()) {
        if (!catalog.decode_extension(extension.name(), extension.content())) {
            return std::nullopt;
        }
    }
    catalog.own_name_ = is_store_name(message.own_name()) ? message.own_name() : "";
    catalog.leaving_member_ = message.leaving_member();
    catalog.former_names_.assign(message.former_names().begin(), message.former_names().end());
    const bool is_valid = catalog.former_names_.size() <= former_names_max &&
                          std::ranges::is_sorted(catalog.former_names_) &&
                          catalog.ancestors_.size() <= ancestors_max &&
                          catalog.encode() == message.SerializeAsString();
    return is_valid ? std::optional(std::move(catalog)) : std::nullopt;
}

}  // namespace cairn::fsm
