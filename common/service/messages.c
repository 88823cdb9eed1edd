/*
 * See messages.h. A new kind of event is a line here, with an id of `systemd-id128 new`, and an entry in
 * systemd/raft.catalog; an id is never used for anything else later.
 */
#include "common/service/messages.h"

#include <stddef.h>
#include <string.h>

static const struct {
	const char *event;
	const char *id;
} messages[] = {
	/* A member's life */
	{"bridge-recovered", "31440bae39674273b1f775a20113e8db"},
	{"bridge-stuck", "6716f2f8903743b7aaf153fb88f94f8e"},
	{"ready", "468ecf76996e4c5d857d7ad5d2543d7b"},
	{"stopping", "7734f63b31634bf6a7a593bdfef0bf96"},
	{"stopped", "c0d65d690469483a81b8ab90a1460755"},
	{"removed", "163a14d483d14fcf899399aaa931943b"},
	{"start-failed", "23d7454bef1e46d3a37a0c219e3ebc79"},
	{"start-resumed", "b5e2403606d54b68bf62c8849937aece"},
	{"no-memory", "830119f3aeae4487ab1eb5ec534e71e6"},
	{"config", "7004ecf3fe4645d49341464f7264a465"},
	{"reloaded", "b1b6ca2e649742bb98a0811532555388"},
	{"reload-failed", "d7e0a5dadbc740ada1a70e118fa8b696"},
	{"restart-needed", "2c4c9327008d400dac52ad5aa6172bcf"},
	{"next-start", "494b50f9e9f445be82d3f302750244c8"},
	{"bind-failed", "50ea56a6d84741a6b7cab9f0d2e889a8"},
	{"loopback-only", "cc82833be62a40fdbb4d7d05222d9a00"},
	{"socket-invalid", "1115d663325d46229e7265ba7104d82c"},
	{"socket-unknown", "2a804be735d44e60910d61ceb6e9c922"},
	{"redis-password", "4f69258167a94228999d5294c2c03e05"},
	{"redis-listen", "1d53a9be7e624132a2f4c995dde11737"},
	{"metrics-failed", "8982341f3fc54637af0702a127105f0e"},
	{"watchdog-invalid", "2056ff8d317c41f884ebddbf8f1e366d"},
	{"watchdog-withheld", "9de33042c58946499989836e44bfe7bf"},
	{"log-suppressed", "0a4028df9fc44104a70fa48679285a6e"},
	{"log-dropped", "b455cf3929a64a67ac8f7d01d4776a4a"},

	/* Elections */
	{"pre-candidate", "8bcedbda05c74bd3bf5151850ab36789"},
	{"candidate", "5a2e37fe797c47169ccd05123d230925"},
	{"vote-granted", "179aa342b4b74413ab529e7a0a2b4b13"},
	{"vote-refused", "966ca71f296a4b2ba665c89fb1ff8090"},
	{"leader", "24f9f3bab9144dd09e32a4d60cc0a1cd"},
	{"follower", "5dbe2b1f20054fa4993cae8fe408bab6"},
	{"step-down", "6890e8650c964b439813489185a2a7a0"},
	{"replication-stalled", "a137bbaa469c454794db959f78e75b8c"},
	{"term", "987d7cca1b4d4a49a90cb9517c8ffe0e"},
	{"transfer", "f49687384694455ea4465cc4f1dd4543"},
	{"transfer-aborted", "70d57ec57f3b4dd6986799a7ee8ba418"},
	{"leader-unreachable", "817ef937356048e0bb9fa99d141cacc8"},
	{"no-leader", "3f92b74078d34d58a6f7699b0e01d633"},

	/* The log and the disk */
	{"recovered", "a0ea67a7c8854c3c8b38af968a083cc0"},
	{"blank", "d7196abf9aa04c43b24479d0e0b66203"},
	{"torn-tail", "123bb09c3667415690eedda8a01970b9"},
	{"truncate", "8821164721d14ba199be763103757eb3"},
	{"damaged", "cd2577e6e3e446c0b3333c668fb73711"},
	{"log-unreadable", "84d13b0076a1413baa5ad097ce77db33"},
	{"log-reset", "07b22a133cbb43ba84b11a6e322625b7"},
	{"disk-failed", "4b65420c7dfb467e80d8e8091ed55b68"},
	{"disk-stalled", "ce4a10bac7ae4e4d8d57b57ec7582cd1"},
	{"slow-cpu", "efcfda5fbc534f9381e3f1938815b67b"},
	{"slow-link", "17d0f40473ef42628eed2094d913d6a5"},
	{"data-deleted", "fd72ac476d824dc680fa1343183e4f15"},
	{"disk-full", "4dd5282908fe447abebf5c17a968fc7b"},
	{"disk-has-room", "38b8479c3fdd4861909f2863e7f912ab"},
	{"store-full", "184b7ef2f35b463bbe32f60a0eaac1cb"},
	{"too-little-memory", "853ed29ca586470e94c446846e89c728"},
	{"store-has-room", "95f24e0420ed484488f781d4ac82acb6"},

	/* Programs with libreplicator */
	{"slow-turn", "e6f54baec47247e98646a1293854b719"},
	{"bad-machine", "ad0d6d9ab69c41d88969e692d49c8225"},
	{"submit-level", "3058d8d31ee84b6e991bc32adf55b656"},

	/* Snapshots */
	{"log-outgrown", "c34b1889d5fc4f4da4613bd0b12cea30"},
	{"snapshot", "4b50684df82c47bb8dfe9836f908e32b"},
	{"snapshot-durable", "f36b6e486cce461a97972269de8e33e0"},
	{"compacted", "c6189b195c4544f7980ee197fa8ca62b"},
	{"snapshot-no-room", "0dd9842ea44d4c37aaa5876091936f6a"},
	{"snapshot-needed", "a4b12388bb9540aa9da16ddd7c487ccf"},
	{"snapshot-receive", "72dcbe6afee04ccea4e4b604e93d7836"},
	{"snapshot-installed", "9444ab7875d04ca3bc2ca1ac93b3a529"},
	{"snapshot-refused", "1198d64f787c4521a80e670ba25afd12"},
	{"snapshot-unreadable", "344270158c0c41b49f8976140425be48"},
	{"snapshot-gone", "734cd29f5eaf4330b31c097071915fc7"},

	/* Members */
	{"peer-up", "5acda6d1c1dc401e99e2c8df96b53789"},
	{"peer-down", "3ce67bbe3d6d4f3a8e65a1b5bba0cfc5"},
	{"follower-missing", "5f3a4de8729f4e7fa22ebb263e8ad574"},
	{"follower-back", "6c05347fe96a461fa0108a287f44f860"},
	{"not-heard", "b2716e736905475380bf2451da738969"},
	{"unreachable", "38199fec9f9e4ac1913db88b26b5c788"},
	{"refused-key", "32ec2e04fa8743fb95b2ea6a9e728d8a"},
	{"refused-handshake", "9993427eb8f340f192cc372266c710b7"},
	{"refused-request", "75aac483369c426b857cfa3604c8968c"},
	{"refused-user", "2f5a348162e64db2ad01da574c13c662"},
	{"application-revoked", "09b149123cc94b5f92edd943252fd179"},
	{"open-to-network", "c66f9852f55049159fb275f3bdf9b14d"},
	{"refused-by-member", "2e057f3572b2444fbcd5635c167859dd"},
	{"keys-changed", "896648c3edc54709bba1423c37528f62"},
	{"keys-differ", "df4c9c9d60184063963c5fd305a837c8"},
	{"wrong-sender", "89d2ce3de3834b67b1329df6dabfac66"},
	{"founded", "36e285ebeaa14920ade9415474a54017"},
	{"member-missing", "715c11c1e9044b0395ace1d03c73d971"},
	{"no-bootstrap", "3b6f0d5c8e1a4f7db2c94a60e57d18f3"},
	{"log-conflict", "feb1b69d689e459eaf37a8faea7a2771"},
	{"duplicate-member", "7ad627fab8ad438c94e3afdb3693587a"},
	{"other-founding", "7024067ca3c04ef1bfd7af4979a6c292"},
	{"former-data", "ef2e7bd7a8a84e6bb5a4c1d1a0f3b9c6"},
	{"membership", "a914affb49bc45ed98a3af5008aa91c2"},
	{"membership-change", "c0e1f80a2fc64de8982d367a260142cb"},
	{"promoted", "48efc04ddc20479a9d19c3b32f2d99d1"},
	{"voter", "ffe72c17634f4d3db3b40b4bacc79301"},
	{"learner", "321731938b834062a5558bf69bd119b4"},
	{"incarnation-changed", "f810642246854d739e05574505cef3a2"},
	{"not-a-member", "2fec8e684f0e4ae7a5ddaa607e7add63"},
	{"configuration-differs", "36e6d5f47e174bf285e52a4df2aa2cb1"},
	{"bad-message", "8c88e2f70fd542daadd9b9192c20c0d0"},
	{"member-far", "98625bb78dda4880bf0031ab4ed99343"},
	{"far-term", "999f5058e5614d1fa50e0481b3709d65"},
	{"bad-frame", "e61c06e0130d4513843a2856546e7f5d"},
	{"connections-refused", "5d0c2a9b7e314f6c8a1be3f07d92c6e4"},
	{"client-closed", "b1c47e0a93d5426f8e27a6d40c5f9138"},
	{"bad-request-frame", "614d283578b244919e5e417c21af45fe"},
	{"feature-level", "1d93e9ee36d1445b8d86421061982c6d"},
	{"raises-feature-level", "f846a5d963124d9b984a217216f5f83c"},
	{"time-stepped", "5c1e7b0a94d3461fb82a6e3d07c9f215"},
	{"too-old", "047174d81dcf444a96d5a2f4de447225"},
	{"member-too-old", "31ecaf377bb6418cb3110c5dd4b09e59"},
	{"lost-entries", "f9ba8b507c1f46ccac11be87f0bb0cf7"},
	{"diverged", "23cae26861244f7d9594e69cc596ff69"},

	/* The bridge */
	{"started", "9c017722871d4efc96c69e20b34d1f6a"},
	{"leader-found", "2e6d44aa71b54acfabcfd3285c81dc9b"},
	{"leader-missing", "73d2a57972454a70b6a59e3f54dd3ef8"},
	{"cluster-replaced", "e03dc38f130644f19f80afc135795a99"},
	{"revision-went-back", "8c41f2d7b06e4a3f9d15c7e2a94b6f03"},
	{"other-cluster", "5d0b7c1e9a4f4b62a3c8e17f60d2b945"},
	{"memory-ignored", "a6df827dd88b4c67aaf94a50fc6faa36"},
	{"memory-failed", "35e5b4e6f8c54bcf9bd5ecd72bc1b815"},
	{"member-joined", "c28e28316e7c4ddb9beb70e7a4f76822"},
	{"member-left", "ee942fe78f7e4733bcbcbc18437832ee"},
	{"member-unreachable", "343791de539d45618c3af42d33fb9869"},
	{"key-missing", "1cff3c4bbb24406bb5c270e6e0266845"},
	{"access-refused", "dd265a6a95874889a9020c7702237ca1"},
	{"member-connected", "7340cce389b846f98cb76a57bf0dca25"},
	{"member-disconnected", "456425f28151406284f1dde7b346356a"},
	{"bad-reply-frame", "eda5d43f261e46758a2ca07a241f790e"},
	{"session-registered", "4d1130e254784f6b94157823897d11c1"},
	{"session-expired", "17297a36c0c243d39c60b7f47d6b8a17"},
	{"session-broken", "5f6e17218d984d59b43b573bac785471"},
	{"socket", "c2d15e67461f434daabe2552b13bb92f"},
	{"accept-failed", "b276fa7e56b64b958f0448bf52a190e4"},
	{"too-many-connections", "964165ecfcc34c1b90089636645205a7"},
	{"redis-rejected", "6f0c7c1be2a54d0c9d43a1f57b8e2c61"},
	{"redis-numsub", "b81d4e97a03c4f5e8a26d7c90f1b35e4"},
	{"clients-memory", "966094ff56bc42489971fefcf3098fc7"},
	{"descriptors", "d184b3e0fcf04aa090e604d011591411"},
	{"http-no-bridge", "482741837c2f4e228c7b6e158547139c"},
	{"http-outage", "6b0f3d1c9a7e4c52b8d41e07f5a2c963"},
	{"http-outage-over", "e29c74a05d1b48f6a3c08b5e91d7f240"},
	{"http-rejected", "a47d90e3c6b2415f8e1f53c7d02b68a9"},
	{"http-connections", "57e6232c7c874ae58baa0999b04ff1ef"},
	{"loop-failed", "bd2edcc96b4c429282b483677ad1881f"},
	{"connections-cut", "21d887a333284d2ebe3d97a061fda7c6"},
};

const char *message_id(const char *event)
{
	for (size_t i = 0; event != NULL && i < sizeof(messages) / sizeof(messages[0]); i++) {
		if (strcmp(messages[i].event, event) == 0)
			return messages[i].id;
	}
	return NULL;
}
