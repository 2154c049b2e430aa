// The stores of a cluster besides the default one. Part of the default store's replicated state,
// since cluster version 14; in all other stores it has only their own name.
//
// A catalog never changes once it is published: every change makes a new one. Deterministic.
//
// A store is created in two steps. While it is being founded, its members get its first state, and
// clients don't see it. Publishing makes it visible, and removes the store that it replaces.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "fsm/types.h"

namespace cairn::server::v1 {
class BoundCertificates;
class CertificateChange;
class ClientAddresses;
class SavedBackups;
class StoreCommand;
}  // namespace cairn::server::v1

namespace cairn::fsm {

// A store's Raft group: the index of the entry that created it, so no id is used twice.
using StoreId = std::uint64_t;

constexpr StoreId default_store_id = 1;
constexpr std::string_view default_store_name = "default";
constexpr std::size_t stores_max = 1024;                         // besides the default one
constexpr std::size_t catalog_bytes_max = std::size_t{1} << 20;  // of Catalog::encode()

// A DNS label: 1 to 63 lower-case letters, digits and hyphens, with no hyphen at either end.
bool is_store_name(std::string_view name);

struct StoreEntry {
    StoreId id = 0;
    std::string name;
    std::uint64_t max_bytes = 0;    // its quota; 0: none of its own
    std::uint64_t founder = 0;      // the node that writes its first state; 0 once it is published
    std::uint64_t founding_id = 0;  // random
    StoreId replaces = 0;           // until it is published; 0: none

    bool is_published() const { return founder == 0; }
};

// A token or certificate must lead to one store. So a node reserves it, checks that no other store
// has it, adds it to the store, and releases it. Since cluster version 15.
struct Reservation {
    StoreId store = 0;        // it also ends when this store is published or removed
    std::string certificate;  // a common name; empty: all certificates and tokens, for a restore
};

class TokenTable;

// The common names that are reserved for tokens: by a binding in any store, or by an administrator.
// Such a certificate stands for no user, so it gains nothing when its token ends. Only an
// administrator releases a name.
struct BoundCertificates {
    static constexpr std::size_t ids_max = 40'000;  // in a catalog, with the released ones
    static constexpr std::size_t names_bytes_max = std::size_t{64} << 10;

    static std::uint64_t id_of(std::string_view common_name);
    static BoundCertificates of(const TokenTable& tokens);
    bool has(std::string_view common_name) const;
    // Whether the certificate is that of a user in `cluster`, or will be once users are enabled.
    bool is_of_user(std::string_view common_name, const TokenTable& cluster) const;
    // Takes the ids of `more`, in any order, and its completeness. Released ids stay released.
    void add(const BoundCertificates& more);
    // Unless it releases the names, add() must follow with their ids.
    void apply(const server::v1::CertificateChange& change);
    // Writes what add() takes.
    void encode(server::v1::BoundCertificates& message) const;
    friend bool operator==(const BoundCertificates&, const BoundCertificates&) = default;

    std::vector<std::uint64_t> ids = {};  // sorted
    bool is_complete = false;             // no store has a binding that is missing here
    // The rest is since cluster version 24.
    // Sorted, and not in `ids`. A node may still remember their bindings, and must not record them.
    std::vector<std::uint64_t> released = {};
    // For lists: the names of `ids`, except older ones and those beyond names_bytes_max.
    std::set<std::string> names = {};
};

// Where clients reach a member.
struct ClientAddress {
    std::string http_address;  // empty: unknown
    std::string etcd_url;      // empty: unknown, or the member doesn't serve the etcd API
    friend bool operator==(const ClientAddress&, const ClientAddress&) = default;
};
using ClientAddresses = std::map<std::uint64_t, ClientAddress>;  // by member id
void encode_client_addresses(const ClientAddresses& addresses,
                             server::v1::ClientAddresses& message);

// The first cluster version that has all of the command.
Version version_of(const server::v1::StoreCommand& command);

class Catalog {
 public:
    // Also those that are being founded.
    const std::map<StoreId, StoreEntry>& stores() const { return stores_; }
    // These return null if there is none. By name, only a published store is found.
    const StoreEntry* find(StoreId id) const;
    const StoreEntry* find(std::string_view name) const;
    // Whether a store with this name may have existed. Its clients may still hold indexes.
    bool was_name_used(std::string_view name) const;
    // Whether this cluster was restored or recovered from the one with this founding id, in any
    // number of steps.
    bool has_ancestor(std::uint64_t founding_id) const;
    // `version` is the state's cluster version.
    void add_ancestor(std::uint64_t founding_id, Version version);
    // The member that the stores remove, before the cluster does; 0: none. It stays afterwards.
    std::uint64_t leaving_member() const { return leaving_member_; }
    // The key is the index of the entry that made the reservation.
    const std::map<Index, Reservation>& reservations() const { return reservations_; }
    // Otherwise the command fails with Status::conflict.
    bool can_reserve(std::string_view certificate) const;
    // A node adds a name before it binds it. Since cluster version 23.
    const BoundCertificates& certificates() const { return certificates_; }
    void add_certificates(const BoundCertificates& more) { certificates_.add(more); }

    // The time (UTC) up to which a client has confirmed a backup of the store; none: never.
    std::optional<std::int64_t> backup_time_ns(StoreId store) const;
    void record_backups(const server::v1::SavedBackups& saved, std::int64_t utc_ns);
    // Lets a backup name its store. Empty in the default store, and before cluster version 18.
    const std::string& own_name() const { return own_name_; }
    void set_own_name(std::string name) { own_name_ = std::move(name); }
    // What the members last advertised to a leader. Empty before cluster version 20.
    const ClientAddresses& client_addresses() const { return client_addresses_; }
    // Returns a copy without backup times, own name, client addresses and certificates. Digests use
    // it, because a restore must reproduce them.
    Catalog without_labels() const;

    // Carries out the command of the entry `index`, on a copy that isn't published yet. For
    // Status::already_exists, the output's index is the id of the store that has the name.
    // Status::store_full means that there are too many stores or certificates.
    Output run(const server::v1::StoreCommand& command, Index index);
    void remove(StoreId id);
    // Prepares the catalog for a new cluster that continues from this state. That cluster has other
    // members, and no founder.
    void end_changes();

    // For snapshots: the same bytes for the same catalog. decode() returns none for anything that
    // encode() doesn't write, but skips unknown extensions that aren't critical.
    std::string encode() const;
    static std::optional<Catalog> decode(std::string_view bytes);
    // Whether decode() fails because only a later release knows a critical extension.
    static bool needs_later_release(std::string_view bytes);

 private:
    Output create(StoreEntry store, std::size_t count_max);
    Output publish(StoreEntry& store, bool keeps_max_bytes);
    Output reserve(Index index, Reservation reservation);
    Output release(const server::v1::StoreCommand& command);
    Output set_client_addresses(const server::v1::ClientAddresses& message);
    bool decode_extension(std::string_view name, const std::string& content);
    void release_all_of(StoreId store);

    std::map<StoreId, StoreEntry> stores_;
    std::map<Index, Reservation> reservations_;
    std::vector<std::uint64_t> former_names_;  // hashes, sorted
    std::vector<std::uint64_t> ancestors_;     // founding ids, oldest first
    std::uint64_t leaving_member_ = 0;
    std::map<StoreId, std::int64_t> backup_times_ns_;
    std::string own_name_;
    ClientAddresses client_addresses_;
    BoundCertificates certificates_;
};

using SharedCatalog = std::shared_ptr<const Catalog>;

}  // namespace cairn::fsm
