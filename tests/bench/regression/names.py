"""The group for bulk work on a node with 400,000 names, which don't fit into the processor's caches."""
import functools
import random

import grpc_load
from regression import calls, verdict

FOLDERS = 1000
FILL_ROUNDS = 20


def folder(number):
    return b"pods/team-%03d/" % (number % FOLDERS)


def range_request(prefix, count):
    return grpc_load.counted(grpc_load.interval(prefix), count, count * len(calls.SMALL_VALUE))


def compare_writes(comparison, names):
    puts = comparison.scaled(3200)

    @functools.lru_cache(maxsize=1)  # both sides send the same requests, and encoding them is slow
    def transactions(number):
        return calls.transactions(names[number::FILL_ROUNDS])

    def chosen(seed):
        return random.Random(seed).choices(names, k=puts)

    comparison.cpu_row("fill", lambda side, number: calls.grpc_calls(side, "txn", transactions(number), 8),
                       (len(names) // FILL_ROUNDS, "name"), FILL_ROUNDS, is_repeatable=False)
    for side in comparison.sides:
        side.take_snapshot()  # so that none becomes due in the following rows
    comparison.cpu_row("HTTP put", lambda side, number: calls.http_requests(side, "put", chosen(f"HTTP {number}")),
                       (puts, "call"))
    comparison.cpu_row("gRPC put", lambda side, number: calls.grpc_puts(side, chosen(f"gRPC {number}")), (puts, "call"))


def compare_lists(comparison, folder_size):
    grpc_folders, http_folders = 200, 100

    def grpc_list(side, number):
        requests = [range_request(folder(number * grpc_folders + offset), folder_size) for offset in range(grpc_folders)]
        calls.grpc_calls(side, "get", requests, 1)

    def http_list(side, number):
        for offset in range(http_folders):
            calls.http_list(side, folder(number * http_folders + offset), folder_size, 1000)

    comparison.cpu_row("gRPC list", grpc_list, (grpc_folders * folder_size, "name"))
    comparison.cpu_row("HTTP list", http_list, (http_folders * folder_size, "name"))


def compare_deletes(comparison, folder_size):
    def deleting(first_folder, folders):
        def delete(side, number):
            first = first_folder + number * folders
            calls.grpc_delete(side, folder(first), folder(first + folders), folders * folder_size)
        return delete

    comparison.cpu_row("range delete", deleting(0, 10), (10 * folder_size, "name"), rounds=20, is_repeatable=False)
    comparison.pause_row("range delete", deleting(200, 100), rounds=7, is_repeatable=False)


def compare(comparison):
    folder_size = comparison.scaled(400)
    names = calls.shuffled([folder(number) + b"pod-%07d" % number for number in range(FOLDERS * folder_size)])
    everything = [range_request(b"pods/", len(names))]
    with comparison.clusters():
        compare_writes(comparison, names)
        compare_lists(comparison, folder_size)
        comparison.cpu_row("snapshot", lambda side, _: side.take_snapshot(), (len(names), "name"))
        comparison.memory_row()
        comparison.row("start, CPU time", verdict.CPU_TIME, lambda side, _: side.restart_cpu_us(), 5, (len(names), "name"))
        comparison.memory_row("start, peak memory")
        comparison.pause_row("snapshot", lambda side, _: side.take_snapshot(), rounds=3)
        comparison.pause_row("list of all", lambda side, _: calls.grpc_calls(side, "get", everything), rounds=3)
        comparison.pause_row("backup", lambda side, _: side.run_command("backup", "backup"), rounds=3)
        compare_deletes(comparison, folder_size)
