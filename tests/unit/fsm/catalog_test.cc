#include "fsm/stores/catalog.h"

#include <string>

#include <doctest/doctest.h>

#include "cairn/server/v1/command.pb.h"

namespace {

using namespace cairn::fsm;
using cairn::server::v1::StoreCommand;

struct CatalogRig {
    // The new store's id is `index` afterwards.
    Status enter(const std::string& name, StoreId replaces = 0) {
        StoreCommand command;
        command.mutable_create()->set_name(name);
        command.mutable_create()->set_founder(1);
        command.mutable_create()->set_replaces(replaces);
        return catalog.run(command, ++index).status;
    }
    StoreId entered(const std::string& name, StoreId replaces = 0) {
        REQUIRE(enter(name, replaces) == Status::ok);
        return index;
    }
    Status run(void (StoreCommand::*set)(StoreId), StoreId id) {
        StoreCommand command;
        (command.*set)(id);
        return catalog.run(command, ++index).status;
    }
    StoreId published(const std::string& name) {
        const StoreId id = entered(name);
        REQUIRE(run(&StoreCommand::set_publish, id) == Status::ok);
        return id;
    }
    Status reserve(StoreId store, const std::string& certificate) {
        StoreCommand command;
        command.mutable_reserve()->set_store(store);
        command.mutable_reserve()->set_certificate(certificate);
        return catalog.run(command, ++index).status;
    }

    Catalog catalog;
    Index index = 10;
};

TEST_CASE("catalog: of two new stores with one name, only the first can be published") {
    CatalogRig rig;
    const StoreId slow = rig.entered("a");
    CHECK(rig.catalog.find("a") == nullptr);
    const StoreId fast = rig.published("a");
    CHECK(rig.run(&StoreCommand::set_publish, slow) == Status::already_exists);
    CHECK(rig.enter("a") == Status::already_exists);
    CHECK(rig.catalog.find("a") == rig.catalog.find(fast));

    // The slow one has lower indexes than clients have seen under this name.
    CHECK(rig.run(&StoreCommand::set_remove, fast) == Status::ok);
    CHECK(rig.run(&StoreCommand::set_publish, slow) == Status::not_found);
}

TEST_CASE("catalog: a store is either published or abandoned, whichever comes first") {
    CatalogRig rig;
    CHECK(rig.run(&StoreCommand::set_abandon, rig.published("a")) == Status::not_found);
    const StoreId late = rig.entered("b");
    CHECK(rig.run(&StoreCommand::set_abandon, late) == Status::ok);
    CHECK(rig.run(&StoreCommand::set_publish, late) == Status::not_found);
    CHECK(rig.catalog.stores().size() == 1);
    CHECK_FALSE(rig.catalog.was_name_used("b"));
}

TEST_CASE("catalog: a replacement takes over only from the store that it was made for") {
    CatalogRig rig;
    const StoreId old = rig.published("a");
    const StoreId first = rig.entered("a", old);
    const StoreId second = rig.entered("a", old);
    CHECK(rig.run(&StoreCommand::set_publish, first) == Status::ok);
    CHECK(rig.catalog.find(old) == nullptr);
    CHECK(rig.run(&StoreCommand::set_publish, second) == Status::already_exists);
    CHECK(rig.run(&StoreCommand::set_remove, first) == Status::ok);
    CHECK(rig.run(&StoreCommand::set_publish, second) == Status::not_found);
}

TEST_CASE("catalog: it refuses bad names and too many stores, but a full one can replace") {
    CatalogRig rig;
    for (const char* name : {"", "default", "A", "-a", "a-", "a.b", "a/b"}) {
        CHECK(rig.enter(name) == Status::invalid);
    }
    CHECK(rig.enter(std::string(64, 'a')) == Status::invalid);
    const StoreId first = rig.published(std::string(63, 'a'));
    for (std::size_t i = 1; i < stores_max; ++i) {
        rig.published(std::to_string(i));
    }
    CHECK(rig.enter("more") == Status::store_full);
    CHECK(rig.enter(std::string(63, 'a'), first) == Status::ok);
}

TEST_CASE("catalog: its encoding keeps foundings and the names of deleted stores") {
    CatalogRig rig;
    rig.entered("a", rig.published("a"));
    REQUIRE(rig.run(&StoreCommand::set_remove, rig.published("gone")) == Status::ok);
    const std::string bytes = rig.catalog.encode();
    const Catalog decoded = Catalog::decode(bytes).value_or(Catalog());
    CHECK(decoded.stores().size() == 2);
    CHECK(decoded.was_name_used("gone"));
    CHECK_FALSE(Catalog::decode(bytes + bytes).has_value());
    CHECK_FALSE(Catalog::decode(bytes.substr(0, bytes.size() - 1)).has_value());
}

TEST_CASE("catalog: a reservation excludes others until it is released or its store changes") {
    CatalogRig rig;
    const StoreId store = rig.published("a");
    const StoreId restored = rig.entered("b");
    CHECK(rig.reserve(999, "x") == Status::not_found);
    REQUIRE(rig.reserve(default_store_id, "x") == Status::ok);
    const Index first = rig.index;
    rig.catalog = Catalog::decode(rig.catalog.encode()).value_or(Catalog());
    CHECK(rig.reserve(store, "x") == Status::conflict);
    CHECK(rig.reserve(store, "y") == Status::ok);
    rig.run(&StoreCommand::set_release, first);
    CHECK(rig.reserve(restored, "") == Status::conflict);
    rig.run(&StoreCommand::set_finish_deletion, store);
    CHECK(rig.reserve(restored, "") == Status::ok);
    CHECK(rig.reserve(default_store_id, "z") == Status::conflict);
    rig.run(&StoreCommand::set_publish, restored);
    CHECK(rig.catalog.reservations().empty());
}

}  // namespace

TEST_CASE("catalog: an unknown extension is skipped unless it is critical") {
    Catalog catalog;
    catalog.add_ancestor(7, extensions_version);
    cairn::server::v1::Catalog message;
    REQUIRE(message.ParseFromString(catalog.encode()));
    cairn::server::v1::Extension& later = *message.add_extensions();
    later.set_name("later");
    later.set_content("anything");
    const auto read = Catalog::decode(message.SerializeAsString());
    CHECK((read && read->encode() == catalog.encode()));
    later.set_is_critical(true);
    CHECK_FALSE(Catalog::decode(message.SerializeAsString()));
    CHECK(Catalog::needs_later_release(message.SerializeAsString()));
    CHECK_FALSE(Catalog::needs_later_release("damaged"));
}

TEST_CASE("catalog: a released certificate name returns only by a new binding") {
    using cairn::server::v1::CertificateChange;
    cairn::server::v1::StoreCommand record;
    record.set_release(0);
    record.mutable_certificates()->add_ids(BoundCertificates::id_of("root"));
    cairn::server::v1::StoreCommand bind = record;
    bind.mutable_certificate_change()->add_names("root");
    CHECK(version_of(bind) == certificate_owners_version);
    cairn::server::v1::StoreCommand reserve;
    reserve.mutable_reserve()->set_store(default_store_id);
    reserve.mutable_reserve()->set_certificate("root");
    cairn::server::v1::StoreCommand release;
    release.set_release(7);
    release.mutable_certificate_change()->add_names("root");
    release.mutable_certificate_change()->set_action(CertificateChange::RELEASE);

    Catalog catalog;
    REQUIRE(catalog.run(bind, 5).status == Status::ok);
    CHECK(catalog.run(release, 6).status == Status::conflict);  // it has no reservation
    REQUIRE(catalog.run(reserve, 7).status == Status::ok);
    REQUIRE(catalog.run(release, 8).status == Status::ok);
    catalog = Catalog::decode(catalog.encode()).value_or(Catalog());
    REQUIRE(catalog.run(record, 9).status == Status::ok);
    CHECK((!catalog.certificates().has("root") && catalog.certificates().names.empty()));
    REQUIRE(catalog.run(bind, 10).status == Status::ok);
    CHECK((catalog.certificates().has("root") && catalog.certificates().released.empty()));

    for (int number = 0; number < 1000; ++number) {
        bind.mutable_certificate_change()->add_names(std::string(250, 'x') +
                                                     std::to_string(number));
    }
    REQUIRE(catalog.run(bind, 11).status == Status::ok);
    CHECK(catalog.encode().size() < BoundCertificates::names_bytes_max + 100);
}

TEST_CASE("catalog: bound certificates are limited, and complete only where nodes record them") {
    cairn::server::v1::StoreCommand command;
    command.set_release(0);
    BoundCertificates{{BoundCertificates::id_of("root"), 1, 1}, true}.encode(
        *command.mutable_certificates());
    CHECK(version_of(command) == bound_certificates_version);
    Catalog catalog;
    REQUIRE(catalog.run(command, 5).status == Status::ok);
    const BoundCertificates read =
        Catalog::decode(catalog.encode()).value_or(Catalog()).certificates();
    CHECK((read.has("root") && !read.has("alice") && read.ids.size() == 2 && read.is_complete));
    CHECK(catalog.without_labels().encode() == Catalog().encode());
    catalog.end_changes();
    CHECK(catalog.certificates() == BoundCertificates{read.ids});
    for (std::uint64_t id = 1; id <= BoundCertificates::ids_max; ++id) {
        command.mutable_certificates()->add_ids(id);
    }
    CHECK(catalog.run(command, 6).status == Status::store_full);
}

TEST_CASE("catalog: every format has the ancestors, and the old ones have no extension") {
    Catalog old;
    old.add_ancestor(7, extensions_version - 1);
    Catalog catalog = old;
    catalog.add_ancestor(5, extensions_version);
    old.add_ancestor(5, extensions_version - 1);
    CHECK(catalog.without_labels().encode() == old.encode());
    for (const Catalog* const each : {&old, &catalog}) {
        cairn::server::v1::Catalog message;
        REQUIRE(message.ParseFromString(each->encode()));
        CHECK(message.extensions_size() == (each == &old ? 0 : 1));
        const auto read = Catalog::decode(each->encode());
        CHECK((read && read->has_ancestor(5) && read->has_ancestor(7) && !read->has_ancestor(6)));
    }
}
