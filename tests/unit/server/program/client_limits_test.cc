#include "server/program/client_limits.h"

#include <doctest/doctest.h>

#include "server/budget/connection_slot.h"

namespace cairn::server {
namespace {

MemoryPlan mebibytes(std::uint64_t count) {
    return plan_memory(count << 20U);
}

}  // namespace

TEST_CASE("client limits: defaults shrink with the memory") {
    ServeOptions options;
    options.gateway_threads = 16;
    const ClientLimits large = plan_client_limits(options, mebibytes(32'768));
    CHECK(large.pool.connections_max == 60'000);
    CHECK(large.pool.bytes_max == mebibytes(32'768).client_bytes);
    CHECK(large.gateway_threads == 16);
    const std::string summary = memory_summary(options, mebibytes(32'768), large.pool);
    CHECK(summary.starts_with("this node may use 32.0 GiB of memory; its limit for the data is "));
    CHECK(summary.ends_with(", and clients get 4.0 GiB and 60000 connections"));
    CHECK(plan_client_limits(options, mebibytes(2048)).gateway_threads == 9);
    const ClientLimits small = plan_client_limits(options, mebibytes(256));
    CHECK(small.pool.busy_connections_max == 563);
    CHECK(small.pool.connections_max == 3839);
    CHECK(small.pool.bytes_max == mebibytes(256).client_bytes);
    CHECK(small.gateway_threads == 1);
    CHECK(memory_warnings(options, mebibytes(256)).empty());
    options.tls_cert = "a.crt";
    CHECK(plan_client_limits(options, mebibytes(256)).pool.busy_connections_max == 281);
}

TEST_CASE("client limits: connections leave files, with a warning only if they get few") {
    ServeOptions options;
    options.gateway_threads = 0;
    ClientLimits limits = plan_client_limits(options, mebibytes(32'768));
    CHECK_FALSE(fit_to_files(options, 65'536, limits));
    CHECK_FALSE(limits.pool.lacks_files);
    CHECK_FALSE(fit_to_files(options, 20'000, limits));
    CHECK((limits.pool.lacks_files && limits.pool.connections_max < 19'900));
    CHECK(fit_to_files(options, 1024, limits));
    CHECK(limits.pool.connections_max < 900);
}

TEST_CASE("client limits: options that are given win, with a warning if they don't fit") {
    ServeOptions options;
    options.gateway_threads = 4;
    options.gateway_threads_given = true;
    options.max_connections = 5000;
    options.max_buffered_bytes = 100U << 20U;
    options.max_data_bytes = 200U << 20U;
    options.max_value_bytes = 4U << 20U;
    const ClientLimits limits = plan_client_limits(options, mebibytes(256));
    CHECK(limits.gateway_threads == 4);
    CHECK(limits.pool.connections_max == 5000);
    CHECK(limits.pool.loan_bytes_min + limits.pool.lasting_bytes_max() >
          5000 * connection_charge_bytes(false));
    CHECK(limits.pool.buffered_bytes_max == 100U << 20U);
    const std::vector<std::string> warnings = memory_warnings(options, mebibytes(256));
    REQUIRE(warnings.size() == 4);
    CHECK(warnings[0].starts_with("--max-data-bytes is 200.0 MiB, but only "));
    CHECK(warnings[1].starts_with("--max-buffered-bytes is 100.0 MiB"));
    CHECK(warnings[2].starts_with("--max-value-bytes is 4.0 MiB"));
    CHECK(warnings[3].starts_with("--max-connections is 5000, but only 563"));
    CHECK(memory_warnings(options, mebibytes(4096)).empty());
}

}  // namespace cairn::server
