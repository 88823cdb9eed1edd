/*
 * Simulates a full disk. Creating a file fails, and on a copy-on-write file system overwriting fails too. To make space for an overwrite,
 * the disk deletes the member's reserve files, as disk.h describes. Other programs may take the freed space, but never the space of the
 * last reserve file. So a member that has all its reserve files never stops for lack of space.
 */
#include "tests/sim/members/disk_internal.h"

#include <stdio.h>

/* Returns true if a disk-full fault is active, or if `more` bytes would exceed the simulated disk's size. */
bool sim_disk_is_full(struct sim_disk *disk, uint64_t more)
{
	bool small = !disk->sim->calm && platter_bytes(&disk->platter) + more > disk->sim->plan.disk_bytes;
	if (!small && disk->sim->now_us >= sim_disk_faults_of(disk)->full_until_us)
		return false;
	disk->excused = true;
	return true;
}

uint64_t sim_disk_free_bytes(struct disk *base)
{
	struct sim_disk *disk = (struct sim_disk *)base;
	uint64_t used = platter_bytes(&disk->platter), size = disk->sim->plan.disk_bytes;
	if (disk->sim->now_us < sim_disk_faults_of(disk)->full_until_us)
		return 0;
	if (disk->sim->calm)
		return UINT64_MAX;
	return used < size ? size - used : 0;
}

bool sim_lacked_room(const struct sim *sim)
{
	const struct sim_counts *counts = &sim->counts;
	return counts->files_refused + counts->streams_refused + counts->reserves_spent > 0;
}

static struct platter_file *find_reserve(const struct sim_disk *disk)
{
	struct platter_file *file = NULL;
	for (unsigned k = 0; k < DISK_RESERVES && file == NULL; k++) {
		char name[PLATTER_NAME_MAX];
		(void)snprintf(name, sizeof name, DISK_RESERVE_NAME, k);
		file = platter_find(&disk->platter, name);
	}
	return file;
}

bool sim_disk_can_overwrite(struct sim_disk *disk, uint64_t size, unsigned *ret_n_reserves)
{
	struct platter_file *file = find_reserve(disk);
	*ret_n_reserves = 0;
	if (!disk->base.copies_on_write || !sim_disk_is_full(disk, 0)) {
		disk->freed = 0;
		return true;
	}
	if (file != NULL && sim_random_below(&disk->sim->random_disk, 8) == 0)
		disk->freed = 0; /* simulate another program using up the freed space */
	for (; disk->freed < size && file != NULL; file = find_reserve(disk)) {
		disk->freed += file->size;
		platter_remove(&disk->platter, file);
		sim_disk_sync_names(disk);
		disk->sim->counts.reserves_spent++;
		(*ret_n_reserves)++;
	}
	disk->lacked_reserve |= disk->freed < size;
	return disk->freed >= size;
}

bool sim_platter_lacked_reserve(const struct disk *base)
{
	return ((const struct sim_disk *)base)->lacked_reserve;
}

bool sim_platter_has_reserve(const struct disk *base)
{
	const struct sim_disk *disk = (const struct sim_disk *)base;
	for (unsigned k = 0; k < DISK_RESERVES && base->copies_on_write; k++) {
		char name[PLATTER_NAME_MAX];
		(void)snprintf(name, sizeof name, DISK_RESERVE_NAME, k);
		if (platter_find(&disk->platter, name) == NULL)
			return false;
	}
	return true;
}
